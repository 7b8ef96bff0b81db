# SPDX-License-Identifier: MIT
"""The links of the Markdown files lead to files and headings that exist, and each page that a text names is there. So is each
part of a page that a message or a comment in src names.

--self-test: each kind of broken reference is found."""

import os
import re
import sys

import surfaces


def without_code_blocks(text):
    return re.sub(r"^ *```.*?^ *```", "", text, flags=re.M | re.S)


def headings(text):
    return [title.replace("`", "") for title in re.findall(r"^#+ (.*)$", without_code_blocks(text), re.M)]


def anchors(text):
    """As GitHub and GitLab make them."""
    plain = [re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in headings(text)]
    return {anchor + (f"-{seen}" if (seen := plain[:place].count(anchor)) else "") for place, anchor in enumerate(plain)}


def broken_links(name, documents, pages):
    """documents: {path from the top: text}; pages: as surfaces.man_pages()."""
    text = without_code_blocks(documents[name])
    for label, file, anchor in re.findall(r"\[([^\]]*)\]\((?!https?:)([^)#]*)#?([^)]*)\)", text):
        target = os.path.normpath(os.path.join(os.path.dirname(name), file)) if file else name
        if target not in documents and (anchor or not (surfaces.ROOT / target).exists()):
            yield f"{name}: there is no {file}"
        elif anchor and anchor not in anchors(documents[target]):
            yield f"{name}: there is no {file}#{anchor}"
        elif label in pages and pages[label] != documents.get(target):
            yield f"{name}: {label} leads to {file}"
    for page in sorted(set(re.findall(r"\bklock[a-z-]*\(\d\)", text)) - set(pages)):
        yield f"{name}: there is no {page}"


def broken_mentions(name, source, pages):
    page = r"(klock[a-z-]*\(\d\))"
    for missing in sorted(set(re.findall(page, source)) - set(pages)):
        yield f"{name}: there is no {missing}"
    parts = re.findall(rf'[Ss]ee "?([A-Z][A-Za-z ]+)"? in {page}', source)
    parts += [(title, of) for of, title in re.findall(rf'{page}, "([A-Z][A-Za-z ]+)"', source)]
    for title, of in parts:
        if of in pages and title.lower() not in map(str.lower, headings(pages[of])):
            yield f"{name}: there is no {title} in {of}"


def self_test():
    page = "# klock(1)\n## A `b`, c\n## Twice\n## Twice\n```\n# no heading [x](nowhere)\n```\n"
    pages = {"klock(1)": page}

    def faults(text):
        return len(list(broken_links("man/x.md", {"man/x.md": text, "man/klock.1.md": page}, pages)))

    assert faults("# Own\n[klock(1)](klock.1.md#a-b-c) [a](klock.1.md#twice-1) [b](#own) [c](../LICENSE) [d](https://x)") == 0
    for wrong in "[a](klock.1)", "[a](klock.1.md#no-heading)", "[a](#twice)", "[klock(1)](x.md)", "klock(7)":
        assert faults(wrong) == 1, wrong
    assert not list(broken_mentions("x", 'see Twice in klock(1); klock(1), "Twice"', pages))
    assert len(list(broken_mentions("x", 'see "Once" in klock(1); klock(1), "Once"; klock(5)', pages))) == 3


def main():
    if "--self-test" in sys.argv:
        self_test()
        return 0
    files = [*surfaces.ROOT.glob("*.md"), *surfaces.ROOT.glob("src/*.md"), *surfaces.ROOT.glob("tests/**/*.md"),
             *surfaces.page_files()]
    documents = {str(path.relative_to(surfaces.ROOT)): path.read_text() for path in files}
    pages = surfaces.man_pages()
    found = [fault for name in documents for fault in broken_links(name, documents, pages)]
    for path in sorted(surfaces.ROOT.glob("src/**/*.?pp")):
        found += broken_mentions(path.relative_to(surfaces.ROOT), path.read_text(), pages)
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
