# SPDX-License-Identifier: MIT
# bash completion for klock; needs no other package. The candidates come from `klock completion table`
# (src/cli/completion.hpp).

# Reads from klock_table what may follow subcommand $1 ("klock": before one). Sets klock_subcommands and
# klock_options; and klock_offer, klock_choices and klock_trait by an option's name or by "operand NUMBER".
_klock_learn() {
  local IFS=' ' kind where names offer choices trait name here
  klock_subcommands=() klock_options=() klock_offer=() klock_choices=() klock_trait=()
  while IFS=$'\t' read -r kind where names offer _ choices trait _; do
    [[ " $where " == *" $1 "* || " $where " == *" klock "* ]] && here=yes || here=no
    case $kind,$here in
      subcommand,*) klock_subcommands+=("$names") ;;
      operand,yes) klock_offer["operand $names"]=$offer klock_choices["operand $names"]=$choices ;;
      option,*)
        for name in $names; do
          [[ $here == yes ]] && klock_options+=("$name")
          # An option that is not offered here may still be typed, and its value is not an operand.
          [[ $here == yes || -z ${klock_offer[$name]-} ]] || continue
          klock_offer[$name]=$offer klock_choices[$name]=$choices klock_trait[$name]=$trait
        done
        ;;
    esac
  done <<<"$klock_table"
}

# Sets option to the option in word $1 whose value is the next word, if there is one: -w of -nw, none of -w5m.
_klock_wants_value() {
  local i name
  if [[ $1 == --* ]]; then
    [[ ${klock_offer[$1]:--} == - ]] || option=$1
    return
  fi
  for ((i = 1; i < ${#1}; i++)); do
    name=-${1:i:1}
    [[ ${klock_offer[$name]:--} == - ]] && continue
    ((i + 1 < ${#1})) || option=$name
    return
  done
}

# Sets COMPREPLY to those of the remaining arguments that begin with $1.
_klock_reply() {
  local current=$1 word
  shift
  for word in "$@"; do
    [[ $word == "$current"* ]] && COMPREPLY+=("$word")
  done
}

# Sets plain to word $1 as the shell would pass it on: without quotes, with ~ and variables expanded. Runs nothing.
_klock_plain() {
  local rest=$1 quote=""
  plain=""
  [[ $rest == \~ || $rest == \~/* ]] && plain=$HOME rest=${rest:1}
  while [[ -n $rest ]]; do
    if [[ $quote != \' && $rest =~ ^\$\{?([A-Za-z_][A-Za-z0-9_]*)\}?(.*) ]]; then
      plain+=${!BASH_REMATCH[1]-} rest=${BASH_REMATCH[2]}
      continue
    fi
    case $quote,${rest:0:1} in
      ,[\"\']) quote=${rest:0:1} ;;
      \",\" | \',\') quote="" ;;
      ,\\) plain+=${rest:1:1} rest=${rest:1} ;;
      *) plain+=${rest:0:1} ;;
    esac
    rest=${rest:1}
  done
}

# Lock names from the store that the command line selects; a store that does not answer must not hang the shell.
_klock_names() {
  local name plain
  _klock_plain "$1"
  while IFS= read -r name; do
    [[ $name == "$plain"* ]] || continue
    printf -v name %q "$name"
    # Within quotes a backslash would stay.
    [[ $1 == [\"\']* && $name == *\\* ]] || COMPREPLY+=("$name")
  done < <(for name in list jobs; do "$klock_command" "${klock_globals[@]}" "$name" --names --store-timeout 1s || break; done 2>/dev/null | sort -u)
}

# readline splits words at ':', '=' and '@' and replaces only the last piece: leave out the text before it.
_klock_trim() {
  local current=$1 breaks=${COMP_WORDBREAKS//[^:=@]/} i head
  [[ -n $breaks ]] || return 0
  head=${current%"${current##*["$breaks"]}"}
  head=${head%@} # this one belongs to the last piece
  for i in "${!COMPREPLY[@]}"; do
    COMPREPLY[i]=${COMPREPLY[i]#"$head"}
  done
}

# Completes $2, the value of option or operand $1.
_klock_value() {
  local current=$2 choices
  IFS=' ' read -ra choices <<<"${klock_choices[$1]-}"
  case ${klock_offer[$1]-} in
    locks) _klock_names "$current" ;;
    choices) _klock_reply "$current" "${choices[@]}" ;;
    beginnings)
      _klock_reply "$current" "${choices[@]}"
      compopt -o nospace 2>/dev/null
      ;;
    files)
      mapfile -t COMPREPLY < <(compgen -f -- "$current")
      compopt -o filenames 2>/dev/null
      ;;
  esac
}

# Completes the command that klock is to run: word $1 of COMP_WORDS is its first word.
_klock_command() {
  local offset=$1 current=$2
  if declare -F _command_offset >/dev/null; then
    _command_offset "$offset"
  elif ((COMP_CWORD == offset)); then
    mapfile -t COMPREPLY < <(compgen -c -- "$current")
  else
    mapfile -t COMPREPLY < <(compgen -f -- "$current")
    compopt -o filenames 2>/dev/null
  fi
}

# Joins what readline split at ':', '=' and '@' again. Sets words, and starts: the index in COMP_WORDS of each.
_klock_words() {
  local i joined=0 word
  for ((i = 0; i <= COMP_CWORD; i++)); do
    word=${COMP_WORDS[i]}
    if ((joined > 0 && i > 1)) && [[ $word == [:=@]* || ${COMP_WORDS[i - 1]} == *[:=@] ]] &&
      _klock_adjacent "$i"; then
      words[joined - 1]+=$word
    else
      words[joined]=$word
      starts[joined]=$i
      joined=$((joined + 1))
    fi
  done
}

# Whether there is no space before word $1 on the line.
_klock_adjacent() {
  local i rest=$COMP_LINE
  for ((i = 0; i < $1; i++)); do
    rest=${rest#"${rest%%[![:space:]]*}"}
    rest=${rest#"${COMP_WORDS[i]}"}
  done
  [[ -n ${COMP_WORDS[$1]} && $rest != [[:space:]]* ]]
}

# Sets klock_command and klock_table. The first word may be an alias, and begin with ~ or a variable.
_klock_find() {
  local plain alias=${BASH_ALIASES[${COMP_WORDS[0]}]-}
  for klock_command in "${alias%% *}" "${COMP_WORDS[0]}" klock; do
    _klock_plain "$klock_command"
    klock_command=$plain
    # Nothing else is run: an alias may begin with sudo.
    [[ ${klock_command##*/} == klock* ]] && type -P -- "$klock_command" >/dev/null && break
  done
  klock_table=$("$klock_command" completion table 2>/dev/null)
}

_klock() {
  local words=() starts=() klock_globals=() klock_command klock_table klock_subcommands klock_options
  local -A klock_offer klock_choices klock_trait
  local i word plain name subcommand="" count=1 operand="operand 1" option="" only_words=""
  COMPREPLY=()
  _klock_find
  _klock_learn klock
  _klock_words
  local last=$((${#words[@]} - 1)) current=${words[-1]}

  for ((i = 1; i < last; i++)); do
    _klock_plain "${words[i]}"
    word=$plain
    if [[ -n $option ]]; then
      [[ ${klock_trait[$option]} == finds_locks ]] && klock_globals+=("$option" "$word")
      option=""
    elif [[ ${klock_offer[$operand]-} == command && $word == -- ]]; then
      _klock_command "${starts[i + 1]}" "$current"
      return
    elif [[ -z $only_words && $word == -- ]]; then
      only_words=yes
    elif [[ -z $only_words && $word == --*=* ]]; then
      name=${word%%=*}
      [[ ${klock_trait[$name]-} == finds_locks ]] && klock_globals+=("$word")
    elif [[ -z $only_words && $word == -?* ]]; then
      _klock_wants_value "$word"
    elif [[ -z $subcommand ]]; then
      subcommand=$word
      _klock_learn "$subcommand"
    elif [[ ${klock_offer[$operand]-} == command ]]; then
      _klock_command "${starts[i]}" "$current"
      return
    else
      operand="operand $((++count))"
    fi
  done

  if [[ -n $option ]]; then
    _klock_value "$option" "$current"
  elif [[ -z $only_words && $current == --*=* ]]; then
    _klock_value "${current%%=*}" "${current#*=}"
    current=${current#*=}
  elif [[ -z $only_words && $current == -* ]]; then
    _klock_reply "$current" "${klock_options[@]}"
  elif [[ -z $subcommand ]]; then
    _klock_reply "$current" "${klock_subcommands[@]}"
  elif [[ ${klock_offer[$operand]-} == command ]]; then
    _klock_command "${starts[last]}" "$current"
    return
  else
    [[ -n ${klock_offer[$operand]-} ]] || operand="operand *"
    _klock_value "$operand" "$current"
  fi
  _klock_trim "$current"
}

complete -F _klock klock
