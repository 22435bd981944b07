"""Defines the figures and goals of `./board bench fsync`, and turns its results into rows with a ratio to each of two Kafkas."""

from itertools import chain

from bench.report import table
from bench.report.table import FSYNCING, MISSED, OURS, THEIRS, Outcome, Outcomes, Results, Row

TITLE = "Fsync"
HEADER = ("metric", OURS, "Kafka", "Kafka with fsync", "ratio to Kafka", "ratio to Kafka with fsync", "bound", "verdict")
# The number of brokers in each part of the table, and how the names of its rows begin.
SETUPS = {"three": 3, "one": 1}
PREFIXES = {"three": "three brokers", "one": "one broker"}
PRODUCE, CONSUME = RATES = "produce 1 kB, MB/s", "consume 1 kB, MB/s"
RECORD_P50, RECORD_P99 = "one record, p50, ms", "one record, p99, ms"
SPREAD = {count: f"a write to {count} partitions, ms" for count in (50, 200)}
COMMIT, COMMITS = "an offset commit, ms", "20 offset commits at once, ms"
TRANSACTION = "a transaction, ms"
JIT_SHARE = "JIT compiler during `{}`, % of CPU time"
# The limits of the ratios to Kafka without and with fsync. Those of RATES are lower limits, and the others upper ones.
GOALS: dict[str, dict[str, tuple[float | None, float | None]]] = {
    "three": {
        PRODUCE: (1.4, 2.5),
        CONSUME: (1.0, None),
        RECORD_P50: (1.3, 0.9),
        **dict.fromkeys(SPREAD.values(), (None, 0.7)),
        **dict.fromkeys((COMMIT, COMMITS), (None, 1.0)),
        TRANSACTION: (None, 0.7),
    },
    "one": {
        PRODUCE: (0.7, 2.0),
        CONSUME: (1.0, None),
        RECORD_P50: (None, 1.5),
        **dict.fromkeys(SPREAD.values(), (None, 0.6)),
        **dict.fromkeys((COMMIT, COMMITS), (None, 1.7)),
        TRANSACTION: (None, 1.2),
    },
}


def row_name(setup: str, figure: str) -> str:
    return f"{PREFIXES[setup]}, {figure}"


def rows(results: Results) -> list[Row]:
    """Return rows with the columns of HEADER. A setup in which a round failed gets an extra row with the reason."""
    table_rows = []
    for setup, outcomes in results.items():
        figures = chain.from_iterable(run for outcome in outcomes.values() for run in outcome.figures)
        table_rows += [_row(setup, figure, outcomes) for figure in dict.fromkeys(figures)]
        if failure := table.failure_cells(outcomes):
            table_rows.append((PREFIXES[setup], *"-----", *failure))
    return table_rows


def _row(setup: str, figure: str, outcomes: Outcomes) -> Row:
    ours, *kafkas = (outcomes.get(side, Outcome()).values(figure) for side in (OURS, THEIRS, FSYNCING))
    limits = GOALS[setup].get(figure, (None, None))
    ratios, bounds, verdicts = [], [], []
    for theirs, limit in zip(kafkas, limits, strict=True):
        ratio, cell = table.compare(ours, theirs, limit) if ours and theirs else (None, "-")
        ratios.append(cell)
        if ratio is None or limit is None:
            bounds.append("none")
        else:
            bounds.append(f"{'>=' if figure in RATES else '<='} {limit:g} x")
            verdicts.append(ratio >= limit if figure in RATES else ratio <= limit)
    values = [table.spread(found) if found else "-" for found in (ours, *kafkas)]
    goal = ("; ".join(bounds), "holds" if all(verdicts) else MISSED) if verdicts else ("", "")
    return row_name(setup, figure), *values, *ratios, *goal
