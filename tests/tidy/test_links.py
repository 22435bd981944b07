"""Checks that every relative link in the Markdown files points to an existing file and heading."""

import re
from pathlib import Path
from urllib.parse import unquote, urlsplit

from source_tree import contents

ROOT = Path(__file__).resolve().parents[2]
FENCED = re.compile(r"^ *```.*?^ *```$", re.DOTALL | re.MULTILINE)
CODE_SPAN = re.compile(r"`[^`\n]*`")
LINK = re.compile(r"\]\(([^)\s]+)\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)


def prose(page: Path) -> str:
    """Return the page's text without its fenced code blocks."""
    return FENCED.sub("", page.read_text(encoding="utf-8"))


def anchors(page: Path) -> set[str]:
    """As GitHub derives them from headings: lower case, without punctuation, with hyphens for spaces."""
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in HEADING.findall(prose(page))}


def broken_links(root: Path) -> list[str]:
    known = contents(root)
    broken = []
    for page in sorted(path for path in known if path.suffix == ".md"):
        for link in LINK.findall(CODE_SPAN.sub("", prose(page))):
            url = urlsplit(link)
            if url.scheme:
                continue
            target = (page.parent / unquote(url.path)).resolve() if url.path else page
            if target not in known or (url.fragment and target.suffix == ".md" and unquote(url.fragment) not in anchors(target)):
                broken.append(f"{page.relative_to(root)}: {link}")
    return broken


def test_all_links_resolve() -> None:
    assert broken_links(ROOT) == []


def test_missing_files_and_headings_are_found(tmp_path: Path) -> None:
    (tmp_path / "dist").mkdir()
    (tmp_path / "dist/page.html").touch()
    (tmp_path / "b.md").write_text("## After `kill -9`\n\n```sh\n# comment\n```\n")
    good = "[1](b.md#after-kill--9) [2](https://example.org/c.md) `[3](c.md)` [4](#title)"
    (tmp_path / "a.md").write_text(f"# Title\n\n{good} [5](c.md) [6](b.md#comment) [7](dist/page.html)\n")
    assert broken_links(tmp_path) == ["a.md: c.md", "a.md: b.md#comment", "a.md: dist/page.html"]
