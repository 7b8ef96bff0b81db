# SPDX-License-Identifier: MIT
# Finishes what `lowdown -Tman` prints: the header, options as tagged paragraphs, and tables that fit 80 columns.
# POSIX awk. Variables: name, section, version, date.

BEGIN {
  ROOM = 70  # of 80 columns, between the margins of man(1)
  GAP = 2    # between the columns of a table
  print "'\\\" t\n.\\\" SPDX-License-Identifier: MIT\n.\\\" Made from man/" name "." section ".md; do not edit."
  printf ".TH %s %s %s \"klock %s\" \"klock Manual\"\n", toupper(name), section, date, version
  print ".nr HY 0\n.nh\n.ds AD l\n.ad l"  # an option must not be hyphenated
}

# Text that can be pasted into a shell.
function literal(text) {
  gsub(/-/, "\\-", text)
  gsub(/'/, "\\(aq", text)
  return text
}

# Code is bold, as a terminal has no other font for it. No line ends within bold text at a hyphen.
function with_bold_code(text,   done, code) {
  while (match(text, /\\f([BC]|[[(]C[BI]+\]?)([^\\]|\\[^f])*/)) {
    done = done substr(text, 1, RSTART - 1)
    code = substr(text, RSTART, RLENGTH)
    text = substr(text, RSTART + RLENGTH)
    sub(/^\\f(\[[A-Z]*\]|\(..|.)/, "", code)
    done = done "\\fB" literal(code)
  }
  return done text
}

function as_printed(text) {
  gsub(/\\f(\[[A-Z]*\]|\(..|.)|\\&/, "", text)
  gsub(/\\(\[[^]]*\]|\(..|.)/, "x", text)
  return text
}

# Sets width[]: each column gets room for its longest word, and a share of the rest by the length of its text.
# Returns the room that is left for sharing; less than 0: the table does not fit.
function fit_columns(   row, column, words, word, text, longest, wanted, spare, grew, best) {
  spare = ROOM - GAP * (columns - 1)
  for (column = 1; column <= columns; column++) {
    width[column] = 1
    for (row = 1; row <= rows; row++) {
      text = as_printed(cell[row, column])
      if (length(text) > longest[column]) longest[column] = length(text)
      wanted[column] += length(text)
      for (word = split(text, words); word > 0; word--)
        if (length(words[word]) > width[column]) width[column] = length(words[word])
    }
    spare -= width[column]
  }
  if (spare < 0) return spare
  for (grew = 0; grew < spare; grew++) {
    best = 0
    for (column = 1; column <= columns; column++)
      if (width[column] < longest[column] && (!best || wanted[column] / width[column] ^ 2 > wanted[best] / width[best] ^ 2))
        best = column
    if (best) width[best]++
  }
  wraps = 0
  for (column = 1; column <= columns; column++) wraps += width[column] < longest[column]
  return spare
}

function print_table(   row, column, heading, body, lines) {
  for (column = 1; column <= columns; column++) {
    heading = heading " lbw(" width[column] "n)" (column < columns ? GAP : "")
    body = body " lw(" width[column] "n)"
    for (row = 1; row <= rows; row++) lines += 2 + int(2 * length(cell[row, column]) / width[column])
  }
  if (!table_is_first) print ".PP"
  print ".if n .ne " lines  # more than enough: groff lengthens a terminal's page, instead of ending it within a row
  print ".TS\n" substr(heading, 2) "\n" substr(body, 2) "."
  for (row = 1; row <= rows; row++) {
    if (row == 2) print "_"
    if (row > 2 && wraps && columns > 2) print "\\&"
    for (column = 1; column <= columns; column++)
      printf "T{\n\\&%s\nT}%s", cell[row, column], column < columns ? "\t" : "\n"
  }
  print ".TE"
}

# For a table whose words are too long for columns: a tagged paragraph for each row.
function print_rows(   row, column) {
  for (row = 2; row <= rows; row++) {
    print ".TP 4\n\\&" cell[row, 1]
    for (column = 2; column <= columns; column++)
      if (cell[row, column] != "")
        print (column > 2 ? ".br\n" : "") (columns > 2 ? "\\fI" cell[1, column] ":\\fR " : "\\&") cell[row, column]
  }
}

/^\.EX$/ { print ".RS 4\n.EX"; in_code = 1; after_heading = 0; next }
/^\.EE$/ { print ".EE\n.RE"; in_code = 0; next }
in_code { print literal($0); next }
{ $0 = with_bold_code($0) }

/^\.TS$/ { in_table = 1; rows = 0; table_is_first = after_heading; after_heading = 0; next }
/^\.TE$/ { in_table = 0; if (fit_columns() < 0) print_rows(); else print_table(); next }
in_table && /^T\{$/ { cell[++rows, columns = 1] = ""; next }
in_table && /^T\}\|T\{$/ { cell[rows, ++columns] = ""; next }
in_table {
  gsub(/\\e\|/, "|")
  if (rows && $0 != "T}") cell[rows, columns] = cell[rows, columns] (cell[rows, columns] == "" ? "" : " ") $0
  next
}

# lowdown packs the items of a list by moving up a line.
/^\.if [nt] \\$/ { getline; next }

/^\.S[HS]$/ { macro = $0; getline; heading = $0; print macro "\n" with_bold_code($0); after_heading = 1; next }
after_heading { after_heading = 0; if (/^\.LP$/) next }
/^\.LP$/ { print ".PP"; next }
heading == "NAME" { sub(/ - /, " \\- ") }

# An item that begins with code and a colon, "- `-w`, `--wait` *duration*: Text", is a tagged paragraph.
/^\.IP "\\\(bu"/ {
  bullet = $0
  getline
  if (/^\\fC/ && match($0, /^(\\f[CI]([^\\]|\\[^f])*\\fR|[][ ,|=.])+:( |$)/)) {
    tag = substr($0, 1, RLENGTH)
    $0 = substr($0, RLENGTH + 1)
    sub(/: ?$/, "", tag)
    print ".TP 7\n" with_bold_code(tag)
    if ($0 != "") print "\\&" with_bold_code($0)
  } else {
    print bullet "\n" with_bold_code($0)
  }
  next
}

{ print }
