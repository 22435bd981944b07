"""docs/benchmarks.md: an introduction, and a section for each kind of run. A run replaces its own section only."""

import os
import platform
import re
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

PATH = Path(__file__).resolve().parents[1] / "docs" / "benchmarks.md"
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
    """Replace the section with this title, or add it at the end."""
    introduction, *sections = PATH.read_text("utf-8").split("\n## ")
    by_title = {section.partition("\n")[0]: section.strip("\n") for section in sections}
    by_title[title] = "\n\n".join([title, *paragraphs])
    PATH.write_text("\n\n## ".join([introduction.strip("\n"), *by_title.values()]) + "\n", "utf-8")
