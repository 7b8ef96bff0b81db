# SPDX-License-Identifier: MIT
"""A source file that makes, changes or removes files is named in the tables of e2e/hardening/test_files.py."""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
CALL = re.compile(r"\b(O_CREAT|O_TRUNC|O_APPEND|O_TMPFILE|ofstream|posix_fallocate)\b|"
                  r"\b(creat|mkdir|mkfifo|mk[dos]+temp|f?truncate|rename|(un|sym)?link|rmdir|[fl]?ch(own|mod))(at2?)?\(")


def missing(sources, table):
    named = re.findall(r"\w+\.[ch]pp", table)
    return [name for name, text in sources if name not in named and CALL.search(re.sub("//.*", "", text))]


def main():
    if "--self-test" in sys.argv:
        sources = [("a.cpp", "unlinkat(d, n, 0);"), ("b.cpp", "// unlink(2)"), ("aa.cpp", "O_CREAT")]
        return missing(sources, "aa.cpp") != ["a.cpp"]
    sources = [(path.name, path.read_text()) for path in (ROOT / "src").rglob("*.[ch]pp")]
    names = missing(sources, (ROOT / "tests/e2e/hardening/test_files.py").read_text())
    for name in names:
        print(f"{name} changes files: give it a row in tests/e2e/hardening/test_files.py")
    return bool(names)


if __name__ == "__main__":
    sys.exit(main())
