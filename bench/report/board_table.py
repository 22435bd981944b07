"""Builds, prints and records the result table of a board benchmark, whose figures have bounds and no comparison."""

import statistics
from collections.abc import Mapping

from bench.report import document
from bench.report.table import MISSED, OURS, Figures, Results, Row, failure_cells, rounded, show

HEADER = ("metric", "measured", "spread", "bound", "verdict")


class AtLeast(float):
    """A lower bound. A plain number is an upper bound."""


def _verdict(value: float, bound: float) -> tuple[str, str]:
    sign, holds = (">=", value >= bound) if isinstance(bound, AtLeast) else ("<=", value <= bound)
    return f"must be {sign} {bound:g}", "holds" if holds else MISSED


def rows(rounds: list[Figures], bounds: Mapping[str, float]) -> list[Row]:
    """Return a row with the median, range and verdict of each figure. Figures with a bound come first."""
    names = dict.fromkeys([*bounds, *(name for figures in rounds for name in figures)])
    table_rows = []
    for name in names:
        if values := [figures[name] for figures in rounds if name in figures]:
            value, bound = statistics.median(values), bounds.get(name)
            spread = f"{rounded(min(values))} to {rounded(max(values))}" if len(values) > 1 else "-"
            verdict = ("", "") if bound is None else _verdict(value, bound)
            table_rows.append((name, rounded(value), spread, *verdict))
    return table_rows


def rows_of_parts(results: Results, bounds: Mapping[str, float]) -> list[Row]:
    """Return the rows of several parts, and a row with the reason for each that has failed or could not run."""
    failures = [(name, "-", "-", *cells) for name, outcomes in results.items() if (cells := failure_cells(outcomes))]
    return rows([figures for outcomes in results.values() for figures in outcomes[OURS].figures], bounds) + failures


def report(title: str, table_rows: list[Row], *, write: bool, settings: str = "") -> None:
    """Print the rows. With `write`, also put them into the docs, where `settings` is added to the run's description."""
    show(HEADER, table_rows)
    if write:
        run = ", ".join(filter(None, (document.circumstances(), settings)))
        document.Manual().update_rows(title, table_rows, {"all": run})
