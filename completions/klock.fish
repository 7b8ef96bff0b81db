# SPDX-License-Identifier: MIT
# fish completion for klock. The candidates come from `klock completion table` (src/cli/completion.hpp).

# Whether the word after these options is a value: true for -nw, not for -w5m.
function __klock_wants_value -a subcommand word
    contains -- "$subcommand $word" $__klock_switches; and return 1
    set -l letters (string replace -rf '^-(.)$' '$1' -- $__klock_with_value | string join '')
    contains -- $word $__klock_with_value; or string match -qr "^-[^-$letters]*[$letters]\$" -- $word
end

# Prints what the line before the cursor has: the subcommand; the number of its operands, or "command" within a command
# that klock is to run; and at which word that command begins.
function __klock_parse
    set -l tokens (commandline -opc)
    set -l subcommand
    set -l words 0
    set -l skip no
    set -l only_words no
    set -l i 1
    for token in $tokens[2..-1]
        set i (math $i + 1)
        if test $skip = yes
            set skip no
        else if contains -- "$subcommand $words" $__klock_commands; and test "x$token" = x--
            printf '%s\n' $subcommand command (math $i + 1)
            return
        else if test $only_words = no -a "x$token" = x--
            set only_words yes
        else if test $only_words = no; and string match -qr '^-.' -- $token
            __klock_wants_value "$subcommand" $token; and set skip yes
        else if test -z "$subcommand"
            set subcommand $token
        else if contains -- "$subcommand $words" $__klock_commands
            printf '%s\n' $subcommand command $i
            return
        else
            set words (math $words + 1)
        end
    end
    printf '%s\n' "$subcommand" $words (math (count $tokens) + 1)
end

# Whether options of the subcommands $argv are allowed here ("klock": of any).
function __klock_options
    set -l at (__klock_parse)
    test "$at[2]" = command; and return 1
    contains klock $argv; or contains -- "$at[1]" $argv
end

# Whether the word here has $argv[2] operands of subcommand $argv[1] before it.
function __klock_word
    set -l at (__klock_parse)
    test "$at[1]" = "$argv[1]" -a "$at[2]" = "$argv[2]"
end

function __klock_subcommand
    set -l at (__klock_parse)
    test -z "$at[1]"
end

# Whether the word here may be part of the command that klock is to run.
function __klock_command
    set -l at (__klock_parse)
    test "$at[2]" = command; or contains -- "$at[1] $at[2]" $__klock_commands
end

function __klock_complete_command
    set -l at (__klock_parse)
    set -l tokens (commandline -opc) (commandline -ct)
    set -l line (string escape -- $tokens[$at[3]..-2])
    complete --do-complete=(string join ' ' -- $line $tokens[-1])
end

# Prints a word with ~ and variables expanded. Runs nothing.
function __klock_plain -a word
    string match -q -- '~/*' $word; and set word $HOME(string sub -s 2 -- $word)
    for variable in (string match -ar -- '(?<=\$)\w+' $word)
        set word (string replace -- \$$variable "$$variable" $word)
    end
    printf '%s\n' $word
end

# Lock names from the store that the command line selects; a store that does not answer must not hang the shell.
function __klock_names
    set -l tokens (for word in (commandline -opc); __klock_plain $word; end)
    set -l globals
    for i in (seq 2 (count $tokens))
        if contains -- $tokens[$i] $__klock_finders
            set -a globals $tokens[$i] $tokens[(math $i + 1)]
        else if contains -- (string split = -- $tokens[$i])[1] $__klock_finders
            set -a globals $tokens[$i]
        end
    end
    $tokens[1] $globals list --names --store-timeout 1s 2>/dev/null
    and $tokens[1] $globals jobs --names --store-timeout 1s 2>/dev/null
end

# Registers one line of the table with fish, and saves what __klock_parse needs.
function __klock_learn_line -a kind where names offer noun choices trait rivals help
    set help (string sub -l 1 -- $help | string upper)(string sub -s 2 -- $help)
    set -l value
    switch $offer
        case choices beginnings
            set value -a $choices
        case files
            set value -F
        case locks
            set value -a '(__klock_names)'
        case processes
            set value -a '(__fish_complete_pids)'
    end
    switch $kind
        case subcommand
            complete -c klock -n __klock_subcommand -a $names -d $help
        case operand
            test $offer = locks; and set -a value -d Lock
            if test $offer = command
                set -a __klock_commands "$where "(math $names - 1)
            else if test $names = '*'
                complete -c klock -n "__klock_options $where" $value
            else
                complete -c klock -n "__klock_word $where "(math $names - 1) $value
            end
        case option
            set names (string split ' ' -- $names)
            test $trait = finds_locks; and set -a __klock_finders $names
            if test $offer = -
                set -a __klock_switches (string split ' ' -- $where)' '$names
            else
                set -a __klock_with_value $names
                test $offer = files; and set -a value -r; or set -a value -x
            end
            set -l short (string replace -rf '^-(.)$' '$1' -- $names)
            set -l long (string replace -rf '^--' '' -- $names)
            complete -c klock -n "__klock_options $where" -s$short -l$long $value -d $help
    end
end

# Loads the table from klock, unless it is loaded already. Fails if nothing new was loaded.
function __klock_learn -a program
    not set -q __klock_with_value[1]; and type -q -- $program; or return 1
    for line in ($program completion table 2>/dev/null)
        __klock_learn_line (string split \t -- $line)
    end
    set -q __klock_with_value[1]
end

# For a klock that is not in PATH: the first line to be completed says where it is.
function __klock_learn_late
    __klock_learn (__klock_plain (commandline -opc)[1]); and complete --do-complete=(commandline -cp)
end

set -g __klock_with_value # options that take one
set -g __klock_switches # "watch --once": there it takes none
set -g __klock_finders # options that say where the locks are
set -g __klock_commands # "run 1": behind so many operands comes a command

complete -c klock -f
complete -c klock -n __klock_command -a '(__klock_complete_command)'
__klock_learn klock; or complete -c klock -a '(__klock_learn_late)'
