"""Derives the tables of docs/benchmarks.md, the page for users, from the full tables of bench/RESULTS.md.

The page says in plain words how we compare with each peer. It repeats no measured value, and gives only the quotient of the two.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from bench.report import fsync_table
from bench.report.headlines import KILLED, WITHOUT_COMPILER, Tables, figure
from bench.report.table import number, quotient, rounded

HIGHER, LOWER = "higher", "lower"
# A ratio in this range counts as a tie. The page's text names it too.
LEVEL_FROM, LEVEL_TO = 0.95, 1.05
NOT_MEASURED = "not measured"
POST_PAGE = "CPU of a member's post page {}, all processes, ms"
JOB = "popular's job in {}, events per CPU-s"


@dataclass(frozen=True)
class Line:
    """A row of the page. It compares the largest value of the rows `metrics` in the full table `table`."""

    label: str
    better: str
    table: str
    metrics: Sequence[str]
    # The row that has the peer's value, if the full table has no column for the peer.
    peer_metric: str | None = None
    # Otherwise, the column of each peer.
    peer_columns: Sequence[int] = (2,)


def _lines(table: str, *lines: tuple[str, ...]) -> list[Line]:
    return [Line(label, better, table, metrics) for label, better, *metrics in lines]


FSYNC = [
    Line(f"{prefix.capitalize()}: {label}", better, fsync_table.TITLE, [fsync_table.row_name(setup, name)], peer_columns=(2, 3))
    for setup, prefix in fsync_table.PREFIXES.items()
    for label, better, name in (
        ("writing 1 kB records", HIGHER, fsync_table.PRODUCE),
        ("reading them", HIGHER, fsync_table.CONSUME),
        ("time to write a single record", LOWER, fsync_table.RECORD_P50),
        *((f"time to write to {count} partitions", LOWER, name) for count, name in fsync_table.SPREAD.items()),
        ("time to commit offsets", LOWER, fsync_table.COMMIT),
        ("time for 20 groups to commit at once", LOWER, fsync_table.COMMITS),
        ("time of a transaction", LOWER, fsync_table.TRANSACTION),
    )
]
THREE_BROKERS = _lines(
    "Three brokers",
    ("Time from the start until the first record is acknowledged", LOWER, "start to first acknowledged record, s"),
    ("Memory of one idle broker", LOWER, "memory idle, MB"),
    ("Writing 100-byte records", HIGHER, "produce 100 B, MB/s"),
    ("Pause in writes after `kill -9` of a leader, worst case", LOWER, *KILLED),
    ("Pause in writes when a leader hangs", LOWER, "leader stopped (SIGSTOP), s without acknowledgement"),
    ("Time to move 2 GB to other brokers", LOWER, "2 GB moved, s"),
    ("Time to write during that move, p99", LOWER, "acknowledged p99 while 2 GB move, ms"),
    ("Time to create 1,000 partitions, until each accepts a write", LOWER, "1,000 partitions created and written to, s"),
)
ONE_BROKER = _lines(
    "One broker",
    ("Writing 1 kB records over TLS", HIGHER, "SASL_SSL, produce 1 kB, MB/s"),
    ("Writing events", HIGHER, "produce 100 B events, plain, MB/s"),
    ("Writing events with lz4", HIGHER, "produce 100 B events, lz4, MB/s"),
    ("Writing events with zstd", HIGHER, "produce 100 B events, zstd, MB/s"),
    ("Writing events, installed without a compiler", HIGHER, WITHOUT_COMPILER),
    ("CPU time to write events", LOWER, "produce 100 B events, plain, CPU-s per GB"),
    ("CPU time to write events with lz4", LOWER, "produce 100 B events, lz4, CPU-s per GB"),
    ("CPU time to write events with zstd", LOWER, "produce 100 B events, zstd, CPU-s per GB"),
    ("CPU time to compact events", LOWER, "compaction, plain, CPU-s per GB"),
    ("CPU time of one write to 200 partitions", LOWER, "CPU of a request to 200 partitions, ms"),
    ("CPU time per record from 200 small producers", LOWER, "CPU of a single record from 200 producers, µs"),
    ("CPU time to commit 10 offsets", LOWER, "CPU of a commit of 10 offsets, µs"),
    ("Time to write while 8 producers overload it, p99", LOWER, "acknowledged p99 to 8 processes, ms"),
)
CELERY = _lines(
    "Celery",
    ("Empty tasks that two workers finish per second", HIGHER, "tasks/s at prefetch 64"),
    ("Tasks that one thread sends per second", HIGHER, "tasks/s that one thread sends"),
)
PAGES = [
    Line(f"CPU time of {view}", LOWER, "Pages", [POST_PAGE.format(case)], POST_PAGE.format("in django-machina"))
    for view, case in (("the first view", "at the first view"), ("a later view", "alone"))
]
REST_API = [
    Line(label, HIGHER, "The REST API", [f"{name}, per s"], f"{name} in tuned Django, per s")
    for label, name in (
        ("Reading a post again", "a post"),
        ("Reading a post for the first time", "a first read"),
        ("Listing 20", "a list of 20"),
        ("Writing a post", "writing a post"),
    )
]
CATCHING_UP = [
    Line(f"Events per CPU second, beside {peer}", HIGHER, "The event pipeline", [JOB.format("its worker")], JOB.format(peer))
    for peer in ("a bare confluent-kafka loop", "Quix Streams")
]
# The rows under each heading of the page.
SECTIONS = {
    "Fsync": FSYNC,
    "Three brokers": THREE_BROKERS,
    "One broker": ONE_BROKER,
    "Celery": CELERY,
    "The REST API": REST_API,
    "Catching up": CATCHING_UP,
    "A post's page": PAGES,
}
HEADER = "| what is measured | better | ratio | we are |\n|---|---|---:|---|\n"
FSYNC_HEADER = "| what is measured | better | to Kafka | we are | to Kafka with fsync | we are |\n|---|---|---:|---|---:|---|\n"


def markdown(title: str, tables: Tables) -> str:
    """Return the table for the heading `title`. A value that the full tables lack is shown as not measured."""
    header = FSYNC_HEADER if title == "Fsync" else HEADER
    return header + "".join(f"| {' | '.join(_row(line, tables))} |\n" for line in SECTIONS[title])


def _row(line: Line, tables: Tables) -> list[str]:
    rows = tables.get(line.table, ())
    ours = figure(rows, line.metrics, 1)
    cells = [line.label, line.better]
    for column in line.peer_columns:
        theirs = figure(rows, [line.peer_metric], 1) if line.peer_metric else figure(rows, line.metrics, column)
        if ours is None or theirs is None:
            cells += ["-", NOT_MEASURED]
        else:
            ratio = rounded(quotient(ours, theirs))
            cells += [ratio, _standing(number(ratio), line.better)]
    return cells


def _standing(ratio: float, better: str) -> str:
    if LEVEL_FROM <= ratio <= LEVEL_TO:
        return "level"
    return "ahead" if (ratio > 1) == (better == HIGHER) else "**behind**"
