"""Reads and writes the list below each table of bench/RESULTS.md that says which run its rows come from.

A run is described by its date, commit, machine and settings. `runs` maps each part of a table, such as "`kill`", to its run, and
ALL to the run of every part that is not named.
"""

import re
from collections.abc import Mapping

ALL = "all"
ALL_ROWS, OTHER_ROWS = "all rows", "the other rows"
# Matches the list with the empty line before it, or nothing if a table has no list yet.
PATTERN = r"(?:\n(?:- Run of .*\n)+)?"


def markdown(runs: Mapping[str, str]) -> str:
    """Return the list, with one line for all parts of the same run."""
    parts_by_run: dict[str, list[str]] = {}
    for part, run in runs.items():
        if run != runs.get(ALL):
            parts_by_run.setdefault(run, []).append(part)
    lines = [f"- Run of {', '.join(parts)}: {run}\n" for run, parts in parts_by_run.items()]
    if ALL in runs:
        lines.append(f"- Run of {OTHER_ROWS if lines else ALL_ROWS}: {runs[ALL]}\n")
    return "\n" + "".join(lines) if lines else ""


def parse(text: str) -> dict[str, str]:
    """Return the runs of a list that `markdown` has written."""
    runs = {}
    for parts, run in re.findall(r"(?m)^- Run of (.+?): (.+)$", text):
        names = [ALL] if parts in (ALL_ROWS, OTHER_ROWS) else parts.split(", ")
        runs |= dict.fromkeys(names, run)
    return runs
