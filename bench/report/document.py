"""Writes benchmark results into the documentation, whose text is otherwise written by hand.

A run replaces the table of its section in bench/RESULTS.md, and records itself below that table (`provenance`). The page
is shorter than the printed table: see `_page_row` and `_without_minor_rows`. The section "Missed goals", the tables of the page
for users and the figures of the READMEs are derived from the tables after each change.
"""

import os
import platform
import re
import shutil
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from bench.report import headlines, provenance, summary
from bench.report.table import LONGEST_WAIT, number

ROOT = Path(__file__).resolve().parents[2]
RESULTS, SUMMARY = "bench/RESULTS.md", "docs/benchmarks.md"
# The pages that a run changes, and the directory of its plots.
FILES = (RESULTS, SUMMARY, *headlines.READMES)
PICTURES = "bench/pictures"
PROCESS_MEMORY = re.compile(r"memory of [a-z0-9-]+( worker| jobs)?, MB")
# A section has a table, or until its first run a paragraph that says so.
TABLE = r"(?:\|.*\n)+|Not measured yet.*\n(?:.+\n)*"
TABLE_WITH_RUNS = f"(?:{TABLE}){provenance.PATTERN}"
MARK = re.compile(r"\*\*(.+)\*\*$")
Row = Sequence[str]


def circumstances() -> str:
    """Describe the date, the commit and the machine of this run."""
    git = subprocess.run(["git", "rev-parse", "--short=8", "HEAD"], cwd=ROOT, capture_output=True, text=True, check=False)
    machine = f"{os.cpu_count()} cores, {platform.system()} {platform.machine()}"
    commit = f"commit `{git.stdout.strip() or 'unknown'}`"
    return f"{time.strftime('%Y-%m-%d')}, {commit}, {machine}, Python {platform.python_version()}"


class Manual:
    """The documentation below `root`. Methods raise LookupError if a section has no table."""

    def __init__(self, root: Path = ROOT) -> None:
        self.root = root

    def copy(self, root: Path) -> "Manual":
        """Copy the files that a run changes to another place."""
        for name in FILES:
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.root / name, root / name)
        return Manual(root)

    def replace_table(self, title: str, header: Row, rows: Sequence[Row], runs: Mapping[str, str]) -> None:
        """Replace all results in the section `title` by these printed rows. `runs` says when and how which were measured."""
        columns = [name for name in header if name not in ("spread", "bound", "verdict")]
        head = [_line([*columns, "goal"]), "|---" + "|---:" * (len(columns) - 1) + "|---|\n"]
        self._write_table(title, "".join(head), [*map(_page_row, rows)], runs)

    def update_rows(self, title: str, rows: Sequence[Row], runs: Mapping[str, str]) -> None:
        """Replace or append these printed rows in the section `title`, and keep the others with their runs."""
        merged = {row[0]: row for row in [*self.rows(title), *map(_page_row, rows)]}
        head = self._find(RESULTS, title, r"\|.*\n\|.*\n")[1]
        self._write_table(title, head, [*merged.values()], {**self.runs(title), **runs})

    def replace_pictures(self, title: str, pictures: Mapping[str, tuple[str, bytes]]) -> None:
        """Write pictures, each a description and an SVG by its path below bench/, and show them in the section `title`."""
        for path, (_, content) in pictures.items():
            (self.root / "bench" / path).parent.mkdir(exist_ok=True)
            (self.root / "bench" / path).write_bytes(content)
        links = "".join(f"![{description}]({path})\n" for path, (description, _) in pictures.items())
        self._replace(RESULTS, title, rf"(?:!\[.*\n)+|{TABLE}", links)

    def rows(self, title: str, file: str = RESULTS) -> list[Row]:
        """Return the cells of a section's table, without its header."""
        return _cells(self._find(file, title, TABLE)[1])

    def runs(self, title: str) -> dict[str, str]:
        """Return the runs behind a section's table, by part."""
        return provenance.parse(self._find(RESULTS, title, TABLE_WITH_RUNS)[1])

    def derive(self) -> None:
        """Write the list of missed goals, the tables of the page for users, and the figures of the READMEs."""
        sections = re.findall(r"(?m)^## (.+)\n((?:(?!## ).*\n)*)", (self.root / RESULTS).read_text("utf-8"))
        tables = {title: _cells(text) for title, text in sections}
        items = []
        for title, rows in tables.items():
            marked = [(row[0], mark[1]) for row in rows if (mark := MARK.search(row[-1]))]
            if marked:
                items.append(f"- [{title}](#{_anchor(title)})\n")
                items += [f"    - {name}{'' if mark == 'missed' else f' ({mark})'}\n" for name, mark in marked]
        self._replace(RESULTS, "Missed goals", r"(?: *- .*\n)+", "".join(items) or "- None.\n")
        for title in summary.SECTIONS:
            self._replace(SUMMARY, title, TABLE, summary.markdown(title, tables))
        for name in headlines.READMES:
            path = self.root / name
            path.write_text(headlines.updated(path.read_text("utf-8"), tables), "utf-8")

    def _write_table(self, title: str, head: str, rows: list[Row], runs: Mapping[str, str]) -> None:
        body = "".join(map(_line, _without_minor_rows(rows)))
        self._replace(RESULTS, title, TABLE_WITH_RUNS, head + body + provenance.markdown(runs))
        self.derive()

    def _replace(self, file: str, title: str, pattern: str, new: str) -> None:
        found = self._find(file, title, pattern)
        (self.root / file).write_text(found.string[: found.start(1)] + new + found.string[found.end(1) :], "utf-8")

    def _find(self, file: str, title: str, pattern: str) -> re.Match[str]:
        """Find the first lines under a heading that match `pattern`, as group 1."""
        found = re.search(rf"(?m)^## {re.escape(title)}\n(?:(?!## ).*\n)*?({pattern})", (self.root / file).read_text("utf-8"))
        if found is None:
            raise LookupError(f"{file} has no place for results under the heading {title!r}")
        return found


def _cells(text: str) -> list[Row]:
    lines = [line for line in text.splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[2:]]


def _anchor(title: str) -> str:
    return title.lower().replace("'", "").replace(" ", "-")


def _line(row: Row) -> str:
    return f"| {' | '.join(row)} |\n"


def _page_row(printed: Row) -> Row:
    """Shorten a printed row: merge its bound and verdict into a goal, and keep one spread, that of the ratio if it has one."""
    name, *values, bound, verdict = printed
    if len(values) == 2:  # A board benchmark has the spread in a column of its own.
        values = [values[0] if values[1] == "-" else f"{values[0]} ({values[1]})"]
    else:
        kept = 2 if "(" in values[2] else 0
        values = [value if column == kept else re.sub(r" \(.*?\)", "", value) for column, value in enumerate(values)]
    goal = re.sub(r"^must (be )?", "", re.sub(r"(?<=\d) x$", "×", bound)).replace("<= ", "≤").replace(">= ", "≥")
    mark = "" if verdict in ("", "holds") else f" **{verdict.lower()}**"
    return [name, *values, goal + mark]


def _without_minor_rows(rows: list[Row]) -> list[Row]:
    """Leave out the memory of single processes, and all longest waits but the worst."""
    waits = [row for row in rows if row[0].startswith(LONGEST_WAIT) and row[1] != "failed"]
    worst = max(waits, key=lambda row: number(row[1].split()[0]), default=None)
    return [row for row in rows if not PROCESS_MEMORY.fullmatch(row[0]) and (row not in waits or row is worst)]
