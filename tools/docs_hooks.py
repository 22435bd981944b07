"""MkDocs hooks that build the site from Markdown files which are written for a Git host (ADR 0085).

Every page keeps its path in the repository, so that relative links also work when they leave docs/. The site has all of
docs/, the pages in `nav`, and whatever these link to. A linked source file gets a page that shows it, and a linked directory
a page that lists it. MkDocs itself then reports each link whose target or anchor is missing.
"""

import logging
import os
import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import unquote, urlsplit

from board_cli.terminal import working
from markdown_it import MarkdownIt
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[1]
# Code is matched first, so that a link inside a code block or a code span is left alone.
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```$|`[^`\n]*`|\]\((?P<url>[^)\s]+)\)", re.DOTALL | re.MULTILINE)
LIST_MARKER = re.compile(r" *(?P<marker>(?:[-*+]|\d+[.)]) +)")
LISTED_MEMBERS = re.compile(r"^::: (\S+)\n +options:\n +members: \[([^]]*)\]", re.MULTILINE)
PICTURES = frozenset({".gif", ".jpg", ".png", ".svg"})
LANGUAGES = {
    ".py": "python",
    ".json": "json",
    ".toml": "toml",
    ".yml": "yaml",
    ".js": "javascript",
    ".html": "html+django",
    ".java": "java",
    ".go": "go",
    ".xml": "xml",
}
log = logging.getLogger("mkdocs.hooks")  # Only warnings under this name fail a strict build.
_building = ExitStack()  # It is open during a build, in which MkDocs itself prints nothing.


def on_pre_build(**_: object) -> None:
    _building.enter_context(working("building the manual"))


def on_post_build(**_: object) -> None:
    _building.close()


on_build_error = on_post_build


def target_of(url: str | None, page: Path) -> Path | None:
    """Return the file or directory of the repository that a link on this page names, or None if it names none."""
    parts = urlsplit(url or "")
    if parts.scheme or not parts.path:
        return None
    target = Path(os.path.normpath(page.parent / unquote(parts.path)))
    if not target.exists() or not target.is_relative_to(ROOT):
        return None
    return target / "README.md" if (target / "README.md").is_file() else target


def page_for(target: Path) -> Path:
    """Return the path under which MkDocs knows this file or directory."""
    if target.suffix in {".md", *PICTURES}:
        return target
    return target.with_name(f"{target.name}.md")


def pages_in(navigation: object) -> set[Path]:
    """Return the existing files that the nested lists and mappings of `nav` name."""
    if isinstance(navigation, dict):
        return pages_in(list(navigation.values()))
    if isinstance(navigation, list):
        return set().union(*map(pages_in, navigation))
    path = ROOT / str(navigation)
    return {path} if path.is_file() else set()


def linked_files(config: MkDocsConfig) -> Iterator[Path]:
    """Yield the pages in the navigation and in docs/, and everything that can be reached from them by links."""
    waiting = sorted(pages_in(config.nav) | set((ROOT / "docs").rglob("*.md")))
    seen = set(waiting)
    while waiting:
        path = waiting.pop()
        yield path
        if path.suffix == ".md":
            targets = {target_of(match["url"], path) for match in CODE_OR_LINK.finditer(path.read_text("utf-8"))}
            new = {target for target in targets if target is not None} - seen
            seen |= new
            waiting += sorted(new)


def source_page(path: Path) -> str:
    """Return the Markdown of a page that shows a source file, or the names in a directory. Search leaves it out."""
    if path.is_dir():
        text = "\n".join(sorted(child.name for child in path.iterdir() if child.name != "__pycache__"))
    else:
        text = path.read_text("utf-8").rstrip("\n")
    fence = "`" * max(3, 1 + max(map(len, re.findall("`+", text)), default=0))
    settings = "---\nsearch: {exclude: true}\nhide: [navigation, toc]\n---"
    return f"{settings}\n# `{path.relative_to(ROOT)}`\n\n{fence}{LANGUAGES.get(path.suffix, 'text')}\n{text}\n{fence}\n"


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Replace the files that MkDocs found in docs/ by those of the site, named relative to the repository."""
    for file in [file for file in files if file.src_dir == config.docs_dir]:
        files.remove(file)
    for path in linked_files(config):
        name = page_for(path).relative_to(ROOT).as_posix()
        if page_for(path) == path:
            files.append(File(name, str(ROOT), config.site_dir, config.use_directory_urls))
        else:
            file = File(name, None, config.site_dir, config.use_directory_urls, inclusion=InclusionLevel.NOT_IN_NAV)
            file.content_string = source_page(path)
            files.append(file)
    # Code has lines of up to 130 characters, and many tables are wide.
    files.append(File.generated(config, "wide.css", content=".md-grid { max-width: 80rem; }\n"))
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Point links to source files at their pages, and translate what Python-Markdown reads differently from a Git host."""
    if page.file.src_dir is None:
        return markdown
    path = ROOT / page.file.src_uri

    def adapt(match: re.Match[str]) -> str:
        if match["url"] is None:
            # In a table, a Git host needs `\|` even inside a code span. Python-Markdown would show the backslash.
            in_table = markdown.startswith("|", markdown.rfind("\n", 0, match.start()) + 1)
            return match[0].replace(r"\|", "|") if in_table else match[0]
        target = target_of(match["url"], path)
        if target is None:
            return match[0]
        fragment = urlsplit(match["url"]).fragment if target.suffix == ".md" else ""
        return f"]({os.path.relpath(page_for(target), path.parent)}{fragment and '#'}{fragment})"

    # Python-Markdown leaves the contents of an HTML element alone unless it has this attribute.
    return indent_lists(CODE_OR_LINK.sub(adapt, markdown)).replace("\n<details>", "\n<details markdown>")


def on_page_content(html: str, page: Page, **_: object) -> None:
    """Warn of a member that the API reference lists and the source lacks, which mkdocstrings leaves out silently."""
    for owner, members in LISTED_MEMBERS.findall(page.markdown or ""):
        for member in re.findall(r"\w+", members):
            if f'id="{owner}.{member}"' not in html:
                log.warning("%s lists %s.%s, which does not exist", page.file.src_uri, owner, member)


def indent_lists(markdown: str) -> str:
    """Indent the contents of list items by four spaces, and put an empty line around the blocks that need one.

    CommonMark aligns the contents with the text after the marker, and lets a list follow a paragraph directly.
    Python-Markdown does neither.
    """
    lines = markdown.split("\n")
    padding = [0] * len(lines)
    needs_gap = set()
    for token in MarkdownIt().parse(markdown):
        if token.map is None:
            continue
        first, end = token.map
        if token.type in {"bullet_list_open", "ordered_list_open"}:
            needs_gap |= {first, end}
        elif token.type == "list_item_open" and (item := LIST_MARKER.match(lines[first])):
            for number in range(first + 1, end):
                padding[number] += 4 - len(item["marker"])
            if not all(line.strip() for line in lines[first : end - 1]):
                needs_gap.add(end)
    indented = [" " * spaces + line for spaces, line in zip(padding, lines, strict=True)]
    return "\n".join(f"\n{line}" if number in needs_gap else line for number, line in enumerate(indented))
