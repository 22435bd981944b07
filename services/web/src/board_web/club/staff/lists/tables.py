"""Finds the tables of a sheet. They may have titles above them, follow each other, or stand side by side."""

import re
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise
from sys import maxsize

from board_web.club.staff.lists import headings
from board_web.club.staff.lists.cells import FormattedRow, clean, mailbox_in


@dataclass
class Line:
    """A row of a sheet, or one person's part of it. Columns count from 0."""

    number: int
    cells: dict[int, str]  # Only those that are not empty.
    is_hidden: bool = False
    struck_columns: set[int] = field(default_factory=set)
    heading: dict[int, str] = field(default_factory=dict)  # The headings above the cells.

    def cell(self, column: int | None) -> str:
        return "" if column is None else self.cells.get(column, "")

    @property
    def text(self) -> str:
        return " ".join(self.cells.values())

    @cached_property
    def heading_kinds(self) -> set[str]:
        """The kinds of headings that its own cells look like."""
        return set() if "@" in self.text else set(headings.columns_by_kind(self.cells))

    def part(self, columns: range, shift: int) -> "Line":
        """Return only these columns, moved to the left by `shift`."""
        return replace(
            self,
            cells={column - shift: text for column, text in self.cells.items() if column in columns},
            heading={column - shift: text for column, text in self.heading.items() if column in columns},
            struck_columns={column - shift for column in self.struck_columns if column in columns},
        )


@dataclass
class Table:
    number: int  # Of its first row.
    heading: dict[int, str]  # Empty if it has none.
    lines: list[Line] = field(default_factory=list)  # Each has one person at most.


@dataclass
class Layout:
    preamble: list[Line]  # What is above the first table, such as a title.
    tables: list[Table]


def find(rows: dict[int, list[str]], *, is_only_sheet: bool) -> Layout:
    """Divide the rows of a sheet into tables."""
    lines = _lines(rows)
    first = _first_table(lines, is_only_sheet)
    if first is None:
        return Layout(lines, [])
    layout = Layout([], [first])
    for line in lines:
        table = layout.tables[-1]
        if line.number < first.number:
            layout.preamble.append(line)
        elif line.cells == table.heading:
            continue  # A printed list repeats its heading on each page.
        elif _begins_another_table(line):
            layout.tables.append(Table(line.number, line.cells))
        else:
            table.lines.append(replace(line, heading=table.heading))
    by_number = {line.number: line for line in lines}
    for table in layout.tables:
        if not table.heading:
            table.lines = _split_recipients(table)
        elif not _has_columns_of_others(table, above=by_number.get(table.number - 1)):
            table.lines = _split_side_by_side(table)
    return layout


def _has_columns_of_others(table: Table, above: Line | None) -> bool:
    """Return whether the row above the headings says, for example, that a second `Name, Email` is the emergency contact."""
    if above is None:
        return False
    is_title = list(above.cells) == [min(table.heading)]
    return not is_title and headings.is_about_somebody_else(above.text)


def _lines(rows: dict[int, list[str]]) -> list[Line]:
    lines = []
    for number, row in rows.items():
        cells = {column: text for column, text in enumerate(map(clean, row)) if text}
        if not cells:
            continue
        if isinstance(row, FormattedRow):
            lines.append(Line(number, cells, row.is_hidden, row.struck_columns))
        else:
            lines.append(Line(number, cells))
    return lines


def _first_table(lines: list[Line], is_only_sheet: bool) -> Table | None:
    """Return the first table, still without its lines, or None if the sheet has no list."""
    first_address = next((line.number for line in lines if "@" in line.text), None)
    heading = _first_heading(lines, first_address or maxsize)
    if heading:
        return Table(heading.number, heading.cells)
    if first_address:
        return Table(first_address, {})
    if is_only_sheet and lines:  # It may have nothing but names. Among several sheets, it is more likely to have notes.
        return Table(lines[0].number, {})
    return None


def _first_heading(lines: list[Line], first_address: int) -> Line | None:
    """Return the likeliest row of headings. A title or a member's role can look like one heading, but hardly like two."""
    above_addresses = [line for line in lines if line.number < first_address and line.heading_kinds]
    clear = [line for line in above_addresses if line.heading_kinds - {"vague", "nick"}]
    clear_with_several = [line for line in clear if len(line.heading_kinds) > 1]
    anywhere_with_several = [line for line in lines if len(line.heading_kinds) > 1]
    for candidates in (clear_with_several, clear, anywhere_with_several, above_addresses):
        if candidates:
            return candidates[0]
    return None


def _begins_another_table(line: Line) -> bool:
    kinds = line.heading_kinds - {"vague"}
    if "email" not in kinds:
        kinds.discard("nick")  # "Member" is also a role.
    return len(kinds) > 1


def _split_recipients(table: Table) -> list[Line]:
    """Give each address a line where a row has nothing but addresses, as when it is copied from the To field of a mail."""
    address_column = _first_address_column(table.lines)
    lines = []
    for line in table.lines:
        if _has_only_addresses(line):
            lines += [line.part(range(column, column + 1), shift=column - address_column) for column in line.cells]
        else:
            lines.append(line)
    return lines


def _has_only_addresses(line: Line) -> bool:
    return all(mailbox_in(text) for text in line.cells.values())


def _first_address_column(lines: list[Line]) -> int:
    """Return where the rows that also have other cells keep their address."""
    for line in lines:
        for column, text in line.cells.items():
            if mailbox_in(text) and not _has_only_addresses(line):
                return column
    return 0


def _split_side_by_side(table: Table) -> list[Line]:
    """Give each person a line where the headings repeat to the right, as in `Name, Email, Name, Email`."""
    starts = _block_starts(table.heading)
    if len(starts) == 1:
        return table.lines
    blocks = [range(left, right) for left, right in pairwise([0, *starts[1:], maxsize])]
    lines = []
    for line in table.lines:
        parts = [line.part(block, shift=start - starts[0]) for block, start in zip(blocks, starts, strict=True)]
        with_letters = [part for part in parts if re.search(r"[^\W\d]", part.text)]  # An unused place may have a number.
        lines += with_letters or [line]
    return lines


def _block_starts(heading: dict[int, str]) -> list[int]:
    """Return the first column of each repetition of the headings."""
    known = headings.columns_by_kind(heading).values()

    def repeats(column: int, shift: int) -> bool:
        return column in heading and heading[column] == heading.get(column + shift)

    shifts = [shift for shift in range(max(heading) + 1) if all(repeats(column, shift) for column in known)]
    start = min(known)
    while all(repeats(start - 1, shift) for shift in shifts):  # A number or a status may come before the name.
        start -= 1
    return [start + shift for shift in shifts]
