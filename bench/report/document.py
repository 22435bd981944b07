"""Writes benchmark results into the documentation, whose text is otherwise written by hand.

A run replaces the rows of bench/RESULTS.md that it has measured, and records itself below their table (`provenance`). The section
"Missed goals", the tables of the page for users and the figures of the READMEs are derived from the tables after each change.
"""

import os
import platform
import re
import shutil
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from bench.report import headlines, provenance, published, summary

ROOT = Path(__file__).resolve().parents[2]
RESULTS, SUMMARY = "bench/RESULTS.md", "docs/benchmarks.md"
# The pages that a run changes.
FILES = (RESULTS, SUMMARY, *headlines.READMES)
TABLE = r"(?:\|.*\n)+"
TABLE_WITH_RUNS = TABLE + provenance.PATTERN
CPU_INFO = Path("/proc/cpuinfo")
MARK = re.compile(r"\*\*(.+)\*\*$")
Row = Sequence[str]


def circumstances() -> str:
    """Describe the date, the commit and the machine of this run."""
    git = subprocess.run(["git", "rev-parse", "--short=8", "HEAD"], cwd=ROOT, capture_output=True, text=True, check=False)
    machine = f"{os.cpu_count()} cores of {_cpu_model()}, {platform.system()} {platform.machine()}"
    commit = f"commit `{git.stdout.strip() or 'unknown'}`"
    return f"{time.strftime('%Y-%m-%d')}, {commit}, {machine}, Python {platform.python_version()}"


def _cpu_model() -> str:
    """Return the processor's name. On Linux, `platform.processor` gives at most the architecture."""
    cpu_info = CPU_INFO.read_text("utf-8") if CPU_INFO.exists() else ""
    if model := re.search(r"(?m)^model name\s*: (.+)$", cpu_info):
        return model[1]
    return platform.processor() or "an unknown CPU"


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

    def update_rows(self, title: str, rows: Sequence[Row], runs: Mapping[str, str]) -> None:
        """Replace rows of the section `title` by the printed rows of the same names. `runs` says when and how they were measured.

        The other rows keep their values and their runs. A row that is not published is ignored. A new table,
        which has only its header, gets all rows.
        """
        measured = {row[0]: _page_row(row) for row in rows}
        head = self._find(RESULTS, title, r"\|.*\n\|.*\n")[1]
        body = "".join(_line(measured.get(row[0], row)) for row in self.rows(title) or rows)
        all_runs = provenance.merge(self.runs(title), runs, published.PARTS[title])
        self._replace(RESULTS, title, TABLE_WITH_RUNS, head + body + provenance.markdown(all_runs))
        self.derive()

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
    """Shorten a printed row: merge its bound and verdict into a goal, and keep the spread of the ratios, or else of our value."""
    name, *values, bound, verdict = printed
    if len(values) == 2:  # A board benchmark has the spread in a column of its own.
        values = [values[0] if values[1] == "-" else f"{values[0]} ({values[1]})"]
    else:
        ratios = range(len(values) // 2 + 1, len(values))  # Our value is followed by each peer's, and then by each ratio.
        kept = ratios if "(" in values[ratios[0]] else [0]
        values = [value if column in kept else re.sub(r" \(.*?\)", "", value) for column, value in enumerate(values)]
    goal = re.sub(r"^must (be )?", "", re.sub(r"(?<=\d) x\b", "×", bound)).replace("<= ", "≤").replace(">= ", "≥")
    mark = "" if verdict in ("", "holds") else f" **{verdict.lower()}**"
    return [name, *values, goal + mark]
