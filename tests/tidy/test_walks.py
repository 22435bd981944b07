"""Checks that every `path:function` reference in the code walkthroughs and drills of the docs names a function that exists.

A walkthrough ("walk") is a page that leads the reader through the code. A drill is a scripted failure experiment, whose `code`
names the function that it demonstrates. A reference's path is relative to the repository or to one of the source directories
below.

The tour of an event has two kinds of Python blocks. One that begins with `# PATH:Class.method` or `# PATH:function` is a
quotation, and must equal that definition. Any other has excerpts, which must be lines of the files that they name.
"""

import ast
import re
import textwrap
from functools import cache
from itertools import chain
from pathlib import Path

import pytest
from board_lessons.drills import DRILLS

ROOT = Path(__file__).resolve().parents[2]
REFERENCE = re.compile(r"`([\w./-]+\.py):([\w.]+)`")
QUOTATION = re.compile(r"# ([\w./-]+\.py):([\w.]+)\n(.*)", re.S)
MEMBERS = (
    "libs/celery",
    "libs/cluster",
    "libs/events",
    "libs/lessons",
    "libs/rules",
    "libs/servicekit",
    "simulation",
    "cli",
    "playground",
)
SOURCE_ROOTS = ("", "broker/src/tinykraft", "libs/wire/src/tinykraft_wire", *(f"{member}/src" for member in MEMBERS))
SERVICES = ("services/article/src", "services/read-view/src", "services/popular/src")
ENGLISH_TOUR, KOREAN_TOUR = "docs/tours/event.md", "docs/tours/event.ko.md"
PAGES = ("broker/INTERNALS.md", "services/INTERNALS.md", ENGLISH_TOUR, KOREAN_TOUR)
WALKS = {page: REFERENCE.findall((ROOT / page).read_text(encoding="utf-8")) for page in (*PAGES, "ARCHITECTURE.md")}
REFERENCES = sorted({*chain(*WALKS.values()), *(tuple(drill.code.split(":")) for drill in DRILLS.values())})


def find(path: str) -> Path | None:
    candidates = [ROOT / root / path for root in (*SOURCE_ROOTS, *SERVICES)]
    return next((candidate for candidate in candidates if candidate.is_file()), None)


def names(tree: ast.AST, prefix: str = "") -> set[str]:
    """Every function, class and method of a module, methods both bare and as `Class.method`."""
    found = set()
    for node in ast.iter_child_nodes(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            found |= {node.name, prefix + node.name}
            found |= names(node, f"{node.name}.")
    return found


@cache
def names_in(file: Path) -> set[str]:
    return names(ast.parse(file.read_text()))


def source_of(file: Path, name: str) -> str:
    """Return a function, a class or a `Class.method` with its comments, but without decorators and its own indentation."""
    source = file.read_text("utf-8")
    node = ast.parse(source)
    for part in name.split("."):
        node = next((child for child in node.body if getattr(child, "name", None) == part), None)
        assert node is not None, f"{file} has no {name}"
    return textwrap.dedent("".join(source.splitlines(keepends=True)[node.lineno - 1 : node.end_lineno]))


def python_blocks(page: str) -> list[str]:
    return re.findall(r"^```python\n(.*?)^```", (ROOT / page).read_text("utf-8"), re.M | re.S)


def quotations(page: str) -> list[tuple[str, str, str]]:
    """Return (path, name, code) for each of the page's blocks that quotes a whole definition."""
    return [match.groups() for block in python_blocks(page) if (match := QUOTATION.fullmatch(block))]


def excerpts(page: str) -> list[tuple[str, str]]:
    """Return (path, line without its comment) for the page's Python code, in which a line `# PATH` begins each excerpt."""
    found = []
    for block in python_blocks(page):
        if QUOTATION.fullmatch(block):
            continue
        for excerpt in block.split("\n\n"):
            heading, *lines = excerpt.splitlines()
            found += [(heading.removeprefix("# "), line.partition("  # ")[0].strip()) for line in lines]
    return found


def test_excerpts_of_the_tour_are_lines_of_their_files() -> None:
    lines = excerpts(ENGLISH_TOUR)
    assert len(lines) >= 20
    for path, line in lines:
        file = find(path)
        assert file is not None, f"{path} does not exist"
        # An ellipsis stands for anything, also for line breaks.
        pattern = ".*?".join(map(re.escape, line.split("...")))
        assert re.search(rf"^ *{pattern}", file.read_text("utf-8"), re.M | re.S), f"{path} has no line {line}"


def test_quotations_of_the_tour_equal_their_source() -> None:
    quoted = quotations(ENGLISH_TOUR)
    assert quoted
    for path, name, code in quoted:
        file = find(path)
        assert file is not None, f"{path} does not exist"
        assert code == source_of(file, name), f"copy {name} from {path} into {ENGLISH_TOUR} and {KOREAN_TOUR}"


def test_korean_tour_has_the_references_and_excerpts_of_the_english_one() -> None:
    assert WALKS[KOREAN_TOUR] == WALKS[ENGLISH_TOUR]
    assert excerpts(KOREAN_TOUR) == excerpts(ENGLISH_TOUR)
    assert quotations(KOREAN_TOUR) == quotations(ENGLISH_TOUR)


@pytest.mark.ci
@pytest.mark.parametrize(("path", "name"), REFERENCES, ids=lambda value: value)
def test_referenced_file_and_function_exist(path: str, name: str) -> None:
    file = find(path)
    assert file is not None, f"{path} does not exist"
    assert name in names_in(file), f"{path} has no function {name}"
