"""Builds, prints and records the result table of a board benchmark, whose figures have upper bounds and no comparison."""

import statistics

from rich.console import Console
from rich.table import Table

from bench.report import document
from bench.report.table import Figures, rounded

HEADER = ("metric", "measured", "spread", "bound", "verdict")


def rows(rounds: list[Figures], bounds: dict[str, float]) -> list[tuple[str, ...]]:
    """Return a row with the median, range and verdict of each figure. Figures with a bound come first."""
    names = dict.fromkeys([*bounds, *(name for figures in rounds for name in figures)])
    table_rows = []
    for name in names:
        values = [figures[name] for figures in rounds if name in figures]
        value, bound = statistics.median(values), bounds.get(name)
        spread = f"{rounded(min(values))} to {rounded(max(values))}" if len(values) > 1 else "-"
        verdict = ("", "") if bound is None else (f"must be <= {bound:g}", "holds" if value <= bound else "MISSED")
        table_rows.append((name, rounded(value), spread, *verdict))
    return table_rows


def report(title: str, table_rows: list[tuple[str, ...]], *, write: bool, settings: str = "") -> None:
    """Print the rows. With `write`, also put them into the docs, where `settings` is added to the run's description."""
    console, table = Console(highlight=False), Table(*HEADER, box=None)
    for row in table_rows:
        table.add_row(*row)
    console.width = max(console.width, 130)
    console.print(table)
    if write:
        document.replace_table(title, table_rows, ", ".join(filter(None, (document.circumstances(), settings))))
