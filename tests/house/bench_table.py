# SPDX-License-Identifier: MIT
"""tests/bench/README.md has the tables that bench.py --readme prints, with one figure in each cell, and the main README has
its figures.

--self-test: the comparison finds a row, a column and a cell that are wrong."""

import re
import sys

import surfaces

sys.path.insert(0, str(surfaces.ROOT / "tests/bench"))
import readme  # noqa: E402


def differences(page):
    for name, table in readme.TABLES.items():
        head, *rows = readme.cells_on(page, name) or [[]]
        if head != table.head():
            yield f"{name}: README.md has no table with the columns {table.head()}"
        elif [row[0] for row in rows] != list(table.rows):
            yield f"{name}: README.md should have the rows {list(table.rows)}"
        yield from (f"{name}: not one figure: {cell}" for row in rows for cell in row[1:] if not re.fullmatch(r"[\d,]+(\.\d+)?", cell))


def self_test():
    results = {table.measure: {"rows": []} for table in readme.TABLES.values()}
    for table in readme.TABLES.values():
        results[table.measure]["rows"] += [{"": row, **dict.fromkeys(table.columns.values(), 7)} for row in table.rows.values()]
    page = "".join(f"<!-- {name} -->\n\n{table.text(results)}\n\n{readme.END}\n" for name, table in readme.TABLES.items())
    assert not list(differences(page))
    for right, wrong in (("<!-- idle -->", ""), ("| make | 7 | 7 |\n", ""), ("| make |", "| ninja |"), ("items a second", "items"),
                         ("| make | 7 |", "| make | 7; 8 |"), ("| make | 7 |", "| make | - |")):
        assert len(list(differences(page.replace(right, wrong)))) == 1, wrong


def main():
    if "--self-test" in sys.argv:
        self_test()
        return 0
    page = readme.PAGE.read_text()
    found = list(differences(page))
    if not found and readme.headline(page) not in readme.MAIN_PAGE.read_text():
        found.append("the main README should have:\n" + readme.headline(page))
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
