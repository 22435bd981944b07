"""Writes benchmark results into the documentation, whose text is otherwise written by hand.

A run replaces the table of its section in docs/benchmarks.md, and records its date and machine in the table "Runs" of
docs/benchmark-details.md. The page is shorter than the printed table: see `_page_row` and `_without_minor_rows`.
"""

import os
import platform
import re
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from bench.report.table import LONGEST_WAIT

RESULTS_PATH = Path(__file__).resolve().parents[2] / "docs" / "benchmarks.md"
METHOD_PATH = RESULTS_PATH.with_name("benchmark-details.md")
PROCESS_MEMORY = re.compile(r"memory of [a-z0-9-]+( worker| jobs)?, MB")
Row = Sequence[str]


def circumstances() -> str:
    """Describe the date and the machine of this run."""
    machine = f"{os.cpu_count()} cores, {platform.system()} {platform.machine()}"
    return f"{time.strftime('%Y-%m-%d')}, {machine}, Python {platform.python_version()}"


def replace_table(title: str, rows: Sequence[Row], run: str) -> None:
    """Replace all results in the section `title` by these printed rows. `run` says when and how they were measured."""
    _edit_table(RESULTS_PATH, title, lambda _: _without_minor_rows([_page_row(row) for row in rows]))
    _edit_table(METHOD_PATH, "Runs", lambda runs: [*(row for row in runs if row[0] != title), (title, "all", run)])


def update_rows(title: str, rows: Sequence[Row], runs: Mapping[str, str]) -> None:
    """Replace or append these printed rows in the section `title`. `runs` describes the run of each measurement, by name."""
    new_rows = [_page_row(row) for row in rows]
    _edit_table(RESULTS_PATH, title, lambda old: _without_minor_rows([*{row[0]: row for row in [*old, *new_rows]}.values()]))
    new_runs = [(title, f"`{name}`", run) for name, run in runs.items()]
    _edit_table(METHOD_PATH, "Runs", lambda old: [*{(row[0], row[1]): row for row in [*old, *new_runs]}.values()])


def _edit_table(path: Path, title: str, edit: Callable[[list[Row]], Sequence[Row]]) -> None:
    """Pass the rows of the first table under a heading through `edit`. Raises LookupError if the section has no table."""
    text = path.read_text("utf-8")
    table = re.search(rf"(?m)^## {re.escape(title)}\n(?:(?!## ).*\n)*?\|[-:|]+\n((?:\|.*\n)*)", text)
    if table is None:
        raise LookupError(f"{path} has no table under the heading {title!r}")
    rows = edit([[cell.strip() for cell in line.split("|")[1:-1]] for line in table[1].splitlines()])
    path.write_text(text[: table.start(1)] + "".join(f"| {' | '.join(row)} |\n" for row in rows) + text[table.end(1) :], "utf-8")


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
    worst = max(waits, key=lambda row: float(row[1].split()[0].replace(",", "")), default=None)
    return [row for row in rows if not PROCESS_MEMORY.fullmatch(row[0]) and (row not in waits or row is worst)]
