# SPDX-License-Identifier: MIT
"""tests/bench/README.md has the rows and columns that bench.py --readme prints, and the main README has its figures.

--self-test: the comparison finds a row and a column that differ."""

import difflib
import re
import sys

import surfaces

sys.path.insert(0, str(surfaces.ROOT / "tests/bench"))
import readme  # noqa: E402

NAMES = [*readme.RATIOS, *readme.FIGURES]


def differences(page):
    part = page.partition(readme.BEGIN)[2].partition(readme.END)[0]
    if readme.markdown(readme.HEAD, []) not in part:
        return [f"README.md has no table with the columns {readme.HEAD}"]
    names = re.findall(r"^\| (.*?) \|", part, re.M)[2:]
    return [f"rows of README.md (-) and of bench.py (+): {line}" for line in difflib.ndiff(names, NAMES) if line[0] in "+-"]


def self_test():
    def page(names, head=readme.HEAD):
        return "\n\n".join((readme.BEGIN, readme.markdown(head, [[name, "1"] for name in names]), readme.END))

    assert not differences(page(NAMES))
    for wrong in "no costs", page(NAMES[1:]), page([*NAMES, "one more"]), page(NAMES[::-1]), page(NAMES, ("what", "klock")):
        assert differences(wrong)


def main():
    if "--self-test" in sys.argv:
        self_test()
        return 0
    page = readme.PAGE.read_text()
    found = differences(page)
    if not found and readme.headline(page) not in readme.MAIN_PAGE.read_text():
        found.append("the main README should have:\n" + readme.headline(page))
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
