"""Copies the headline figures from the tables of bench/RESULTS.md into the READMEs, rounded further."""

import re
from collections.abc import Mapping, Sequence

from bench.report.table import number

READMES = ("README.md", "README.ko.md")
KILLED = ("leader killed, s without acknowledgement", "leader killed that is the controller, s without acknowledgement")
WITHOUT_COMPILER = "without a compiler, produce 100 B events, plain, MB/s"
MANY_PARTITIONS = "CPU of a request to 200 partitions, ms"
# For each row of a README's table, a full table and its rows there. The largest of their values, or worst cases, is shown.
ROWS = (
    ("Three brokers", KILLED),
    ("Three brokers", ("leader stopped (SIGSTOP), s without acknowledgement",)),
    ("Three brokers", ("memory idle, MB",)),
    ("Three brokers", ("produce 1 kB, MB/s",)),
    ("Three brokers", ("consume 1 kB, MB/s",)),
    ("One broker", (MANY_PARTITIONS,)),
    ("One broker", (WITHOUT_COMPILER,)),
)
MEMORY, MEMORY_STEP_MB = "memory of the whole board after use, MB", 50
# The rows of the table, and the text up to the board's memory.
SECTION = re.compile(r"(?m)^(## (?:Performance|성능)\n(?:.*\n)*?\|[-:|]+\n)((?:\|.*\n)+)(\D*)(\d+)")
NUMBER = re.compile(r"\d[\d,]*(?:\.\d+)?")
Tables = Mapping[str, Sequence[Sequence[str]]]


def updated(readme: str, tables: Tables) -> str:
    """Return a README with the figures of these tables, by title. A figure that they lack stays as it is."""
    section = SECTION.search(readme)
    if section is None:
        raise LookupError("the README has no table of headline figures")
    lines = []
    for line, (title, names) in zip(section[2].splitlines(), ROWS, strict=True):
        _, label, *cells, _ = line.split("|")
        for column, cell in enumerate(cells):
            if printed := figure(tables.get(title, ()), names, column + 1):
                value = number(printed)
                cells[column] = NUMBER.sub(f"{value:,.0f}" if value >= 10 else f"{value:.2g}", cell, count=1)
        lines.append(f"|{label}|{'|'.join(cells)}|\n")
    memory = figure(tables.get("Pages", ()), (MEMORY,), 1)
    megabytes = section[4] if memory is None else round(number(memory) / MEMORY_STEP_MB) * MEMORY_STEP_MB
    return f"{readme[: section.end(1)]}{''.join(lines)}{section[3]}{megabytes}{readme[section.end() :]}"


def figure(rows: Sequence[Sequence[str]], names: Sequence[str], column: int) -> str | None:
    """Return the largest value or worst case in a column of the named rows, as it is printed, or None if they have no number."""
    matches = [NUMBER.match(row[column].rpartition("worst ")[2]) for row in rows if row[0] in names]
    return max((match[0] for match in matches if match), key=number, default=None)
