"""Builds, prints and records the result table of a board benchmark, whose figures have upper bounds and no comparison."""

import statistics

from rich.console import Console
from rich.table import Table

from bench.report import document
from bench.report.table import Figures, rounded

HEADER = ("metric", "measured", "spread", "bound", "verdict")


def rows(rounds: list[Figures], bounds: dict[str, float]) -> list[tuple[str, ...]]:
    """Medians of the rounds, those with a bound first."""
    names = dict.fromkeys([*bounds, *(name for figures in rounds for name in figures)])
    made = []
    for name in names:
        values = [figures[name] for figures in rounds if name in figures]
        value, bound = statistics.median(values), bounds.get(name)
        spread = f"{rounded(min(values))} to {rounded(max(values))}" if len(values) > 1 else "-"
        verdict = ("", "") if bound is None else (f"must be <= {bound:g}", "holds" if value <= bound else "MISSED")
        made.append((name, rounded(value), spread, *verdict))
    return made


def report(title: str, made: list[tuple[str, ...]], *, write: bool, settings: str = "") -> None:
    """Print the rows, and write them as a section of the benchmark pages in docs/."""
    console, table = Console(highlight=False), Table(*HEADER, box=None)
    for row in made:
        table.add_row(*row)
    console.width = max(console.width, 130)
    console.print(table)
    if write:
        document.replace_table(title, made, ", ".join(filter(None, (document.circumstances(), settings))))
