"""Reads and writes the list below each table of bench/RESULTS.md that says which run its rows come from.

A run is described by its date, commit, machine and settings. `runs` maps each part of a table, such as "`kill`", to its run, and
ALL to the run of every part that is not named.
"""

import re
import statistics
from collections.abc import Mapping, Sequence

ALL = "all"
ALL_ROWS, OTHER_ROWS = "all rows", "the other rows"
# Matches the list with the empty line before it.
PATTERN = r"\n(?:- Run of .*\n)+"


def merge(old: Mapping[str, str], new: Mapping[str, str], parts: Sequence[str]) -> dict[str, str]:
    """Return the latest run of each of a table's parts. The run of most parts becomes that of ALL."""
    known = new if ALL in new else {**old, **new}
    latest = {f"`{part}`": known.get(f"`{part}`") or known[ALL] for part in parts}
    return latest | {ALL: statistics.mode(latest.values())}


def markdown(runs: Mapping[str, str]) -> str:
    """Return the list, with one line for all parts of the same run."""
    parts_by_run: dict[str, list[str]] = {}
    for part, run in runs.items():
        if run != runs.get(ALL):
            parts_by_run.setdefault(run, []).append(part)
    lines = [f"- Run of {', '.join(parts)}: {run}\n" for run, parts in parts_by_run.items()]
    lines.append(f"- Run of {OTHER_ROWS if lines else ALL_ROWS}: {runs[ALL]}\n")
    return "\n" + "".join(lines)


def parse(text: str) -> dict[str, str]:
    """Return the runs of a list that `markdown` has written."""
    runs = {}
    for parts, run in re.findall(r"(?m)^- Run of (.+?): (.+)$", text):
        names = [ALL] if parts in (ALL_ROWS, OTHER_ROWS) else parts.split(", ")
        runs |= dict.fromkeys(names, run)
    return runs
