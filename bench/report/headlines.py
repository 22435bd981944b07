"""Copies the headline figures from the tables of bench/RESULTS.md into the READMEs, rounded further."""

import re
from collections.abc import Mapping, Sequence

from bench.report.fsync_table import COMMIT, CONSUME, PRODUCE, RECORD_P50, SPREAD, TRANSACTION, row_name
from bench.report.table import number

READMES = ("README.md", "README.ko.md")
KILLED = ("leader killed, s without acknowledgement", "leader killed that is the controller, s without acknowledgement")
WITHOUT_COMPILER = "without a compiler, produce 100 B events, plain, MB/s"
THREE_BESIDE_BOTH = (PRODUCE, CONSUME, RECORD_P50, SPREAD[200], COMMIT, TRANSACTION)
# For each row of a README's table, a full table and its rows there. The largest of their values, or worst cases, is shown.
# Only the table "Fsync" has values of Kafka with fsync, so the other rows leave that cell empty.
ROWS = (
    ("Three brokers", ("start to first acknowledged record, s",)),
    ("Three brokers", KILLED),
    ("Three brokers", ("leader stopped (SIGSTOP), s without acknowledgement",)),
    ("Three brokers", ("memory idle, MB",)),
    *(("Fsync", (row_name("three", name),)) for name in THREE_BESIDE_BOTH),
    ("Fsync", (row_name("one", PRODUCE),)),
    ("Fsync", (row_name("one", RECORD_P50),)),
    ("One broker", (WITHOUT_COMPILER,)),
    ("Fsync", (row_name("one", SPREAD[200]),)),
)
# The table and the row of each number in the rest of that section. Both languages have them in this order.
PARAGRAPH = (
    ("Pages", "memory of the whole board after use, MB"),
    ("Pages", "memory of the seeded board under Compose, MB"),
    ("The REST API", "a post, per s"),
    ("The REST API", "a post in tuned Django, per s"),
    ("The REST API", "a post in Django with cache_page (stale data), per s"),
    ("The REST API", "a first read, per s"),
    ("The REST API", "a first read in tuned Django, per s"),
    ("The REST API", "a first read in Django with cache_page (stale data), per s"),
    ("The REST API", "writing a post, per s"),
    ("The REST API", "writing a post in tuned Django, per s"),
)
SECTION = re.compile(r"(?m)^## (?:Performance|성능)\n(?:.*\n)*?\|[-:|]+\n(?P<rows>(?:\|.*\n)+)(?P<paragraph>(?:(?!## ).*\n)+)")
NUMBER = re.compile(r"\d+(?:,\d{3})*(?:\.\d+)?")
Tables = Mapping[str, Sequence[Sequence[str]]]


def updated(readme: str, tables: Tables) -> str:
    """Return a README with the figures of these tables, by title. A figure that they lack stays as it is."""
    section = SECTION.search(readme)
    if section is None:
        raise LookupError("the README has no table of headline figures")
    rows = _updated_rows(section["rows"], tables)
    paragraph = _updated_paragraph(section["paragraph"], tables)
    return readme[: section.start("rows")] + rows + paragraph + readme[section.end() :]


def _updated_rows(rows: str, tables: Tables) -> str:
    lines = []
    for line, (title, names) in zip(rows.splitlines(), ROWS, strict=True):
        _, label, *cells, _ = line.split("|")
        for column, cell in enumerate(cells):
            if printed := figure(tables.get(title, ()), names, column + 1):
                value = number(printed)
                cells[column] = NUMBER.sub(f"{value:,.0f}" if value >= 10 else f"{value:.2g}", cell, count=1)
        lines.append(f"|{label}|{'|'.join(cells)}|\n")
    return "".join(lines)


def _updated_paragraph(paragraph: str, tables: Tables) -> str:
    if len(NUMBER.findall(paragraph)) != len(PARAGRAPH):
        raise LookupError("each number below the README's table needs one entry in PARAGRAPH of bench/report/headlines.py")
    sources = iter(PARAGRAPH)

    def replacement(old: re.Match[str]) -> str:
        title, name = next(sources)
        printed = figure(tables.get(title, ()), [name], 1)
        if printed is None:
            return old[0]
        two_digits = float(f"{number(printed):.2g}")
        return f"{two_digits:,g}"

    return NUMBER.sub(replacement, paragraph)


def figure(rows: Sequence[Sequence[str]], names: Sequence[str], column: int) -> str | None:
    """Return the largest value or worst case in a column of the named rows, as it is printed, or None if they have no number."""
    matches = [NUMBER.match(row[column].rpartition("worst ")[2]) for row in rows if row[0] in names]
    return max((match[0] for match in matches if match), key=number, default=None)
