"""Writes the results into the docs. A run replaces only its own section.

docs/benchmark-details.md has every row with its spread. docs/benchmarks.md has the same sections with short tables, which
are derived from the full ones; its text is written by hand.
"""

import os
import platform
import re
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from bench.report.table import LONGEST_WAIT

PATH = Path(__file__).resolve().parents[2] / "docs" / "benchmark-details.md"
SUMMARY_PATH = PATH.with_name("benchmarks.md")
SEPARATELY = "Measured separately: "


def circumstances() -> str:
    """The time and machine of a run."""
    return (
        f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} cores, {platform.system()} {platform.machine()}, "
        f"Python {platform.python_version()}"
    )


def table(header: Sequence[str], rows: Sequence[Sequence[str]], numbers: int) -> str:
    """A table in Markdown. `numbers`: how many columns after the first are aligned to the right."""
    aligned = ["---", *["---:"] * numbers, *["---"] * (len(header) - 1 - numbers)]
    return "\n".join([f"| {' | '.join(header)} |", f"|{'|'.join(aligned)}|", *(f"| {' | '.join(row)} |" for row in rows)])


def update_rows(title: str, rows: Sequence[Sequence[str]], runs: Mapping[str, str]) -> None:
    """Replace these rows in the table of a section, or add them at its end.

    `runs` says when and how each measurement was made. One paragraph at the end has that for all that were measured separately.
    """
    section = PATH.read_text("utf-8").partition(f"\n## {title}\n")[2].partition("\n## ")[0]
    paragraphs = section.strip("\n").split("\n\n")
    place = next(number for number, paragraph in enumerate(paragraphs) if paragraph.startswith("|"))
    lines = {line.split("|")[1].strip(): line for line in paragraphs[place].splitlines()}
    lines |= {row[0]: f"| {' | '.join(row)} |" for row in rows}
    paragraphs[place] = "\n".join(lines.values())
    earlier = "".join(paragraph for paragraph in paragraphs if paragraph.startswith(SEPARATELY))
    merged = dict(re.findall(r"`([^`]+)` \(([^)]+)\)", earlier)) | dict(runs)
    note = SEPARATELY + "; ".join(f"`{name}` ({how})" for name, how in merged.items()) + "."
    write_section(title, *(paragraph for paragraph in paragraphs if paragraph != earlier), note)


def write_section(title: str, *paragraphs: str) -> None:
    """Replace the section with this title, or add it at the end. Then replace its table in the summary."""
    introduction, *sections = PATH.read_text("utf-8").split("\n## ")
    by_title = {section.partition("\n")[0]: section.strip("\n") for section in sections}
    by_title[title] = "\n\n".join([title, *paragraphs])
    PATH.write_text("\n\n## ".join([introduction.strip("\n"), *by_title.values()]) + "\n", "utf-8")
    before, heading, after = SUMMARY_PATH.read_text("utf-8").partition(f"\n## {title}\n")
    short = summary(next(paragraph for paragraph in paragraphs if paragraph.startswith("|")))
    SUMMARY_PATH.write_text(before + heading + re.sub(r"(?m)(^\|.*\n)+", lambda _: short + "\n", after, count=1), "utf-8")


def summary(full: str) -> str:
    """Shorten a table to the rows that have a goal or have failed, without their spread. Of the longest waits, keep the worst."""
    header, _, *rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in full.splitlines()]
    waits = [row for row in rows if row[0].startswith(LONGEST_WAIT) and row[-1]]
    worst = max(waits, key=lambda row: float(row[1].split()[0].replace(",", "")), default=None)
    columns = [number for number, name in enumerate(header[:-2]) if name != "spread"]
    short = []
    for row in rows:
        if row[-1] and (row not in waits or row is worst):
            name, *values = (row[number] for number in columns)
            goal = row[-2].removeprefix("must ").removeprefix("be ").replace("<= ", "≤").replace(">= ", "≥").replace(" x", "×")
            verdict = "" if row[-1] == "holds" else f" **{row[-1].lower()}**"
            short.append([name, *(re.sub(r" \(.*?\)", "", value) for value in values), goal + verdict])
    return table([*(header[number] for number in columns), "goal"], short, numbers=len(columns) - 1)
