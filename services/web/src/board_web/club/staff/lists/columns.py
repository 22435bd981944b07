"""Decides which columns of a table have the addresses, names and statuses, and says where that is only a guess."""

import re
from collections import Counter, defaultdict
from dataclasses import dataclass, replace

from board_web.club.staff.lists import exclusions, headings
from board_web.club.staff.lists.cells import NAME, mailbox_in
from board_web.club.staff.lists.tables import Line, Table

NO_COLUMN = -1  # Staff's answer that a table has no such column. Its cells are empty.


@dataclass(frozen=True)
class NameColumns:
    full: int | None = None
    given: int | None = None
    plain: int | None = None  # Headed "Name": a given name beside a surname, and else the whole name.
    surname: int | None = None
    nickname: int | None = None
    is_guess: bool = False

    def name_in(self, line: Line) -> str:
        for name in (line.cell(self.full), self._joined(line), line.cell(self.nickname)):
            if name and "@" not in name:
                return name
        return ""

    def _joined(self, line: Line) -> str:
        surname = line.cell(self.surname)
        if not surname:
            return line.cell(self.plain) or line.cell(self.given)
        given = line.cell(self.given) or line.cell(self.plain)
        if re.fullmatch("[가-힣]+", surname + given):
            return surname + given
        return f"{given} {surname}".strip()

    def used(self) -> list[int]:
        """Return the columns that are read, the most important first."""
        return [column for column in (self.full, self.given, self.plain, self.surname, self.nickname) if column is not None]


@dataclass(frozen=True)
class Columns:
    names: NameColumns
    email: int | None
    is_email_unclear: bool
    status: int | None = None  # Only if staff have chosen it. Otherwise `exclusions` goes by the headings.


@dataclass(frozen=True)
class Choice:
    """The columns that staff have chosen in the preview. None leaves a column as it was detected."""

    email: int | None = None
    name: int | None = None
    surname: int | None = None
    status: int | None = None

    def applied_to(self, detected: Columns) -> Columns:
        names = detected.names
        if self.name is not None:
            names = NameColumns(plain=self.name)
        if self.surname is not None:
            names = replace(names, surname=self.surname)
        if self.email is None:
            return replace(detected, names=names, status=self.status)
        return Columns(names, self.email, is_email_unclear=False, status=self.status)


def detect(table: Table) -> Columns:
    names = _headed_names(table) or _guessed_names(table)
    candidates = _email_candidates(table)
    if not candidates:
        return Columns(names, None, is_email_unclear=False)
    email = candidates[0]
    is_unclear = len(candidates) > 1 or headings.is_about_somebody_else(table.heading.get(email, ""))
    return Columns(names, email, is_unclear)


def _email_candidates(table: Table) -> list[int]:
    """Return the columns that may have the members' own addresses, the likeliest first."""
    counts = Counter(column for line in table.lines for column, text in line.cells.items() if mailbox_in(text))
    filled = [column for column, _count in counts.most_common()]
    filled.sort(key=lambda column: headings.is_about_somebody_else(table.heading.get(column, "")))

    headed = [column for column, text in table.heading.items() if headings.kind_of(text) == "email"]
    exact = [column for column in headed if not headings.has_remark(table.heading[column])]
    exact_and_filled = [column for column in exact if column in filled]
    if exact_and_filled:
        return exact_and_filled
    if len(table.heading) == 1:  # A single heading may be a title.
        return filled
    if not filled:
        return headed[:1]
    return exact[:1] + filled


def _headed_names(table: Table) -> NameColumns | None:
    headed = headings.columns_by_kind(table.heading)
    names = NameColumns(
        full=headed.get("full"),
        given=headed.get("first"),
        plain=headed.get("name"),
        surname=headed.get("last"),
        nickname=headed.get("nick"),
    )
    return names if names.used() else None


def _guessed_names(table: Table) -> NameColumns:
    """Take the first column with mostly different names, and its neighbour if that looks like the rest of the names."""
    distinct = _distinct_names(table)
    half = len(table.lines) / 2
    first = min((column for column, names in distinct.items() if len(names) >= half), default=None)
    if first is None:
        return NameColumns(is_guess=True)

    def mostly(column: int, pattern: str) -> bool:
        return sum(1 for line in table.lines if re.fullmatch(pattern, line.cell(column))) > half

    # A Korean surname is one syllable and comes first. Many people share one, so its column may have been skipped.
    for surname in (first - 1, first):
        if mostly(surname, "[가-힣]") and mostly(surname + 1, "[가-힣]{1,2}"):
            return NameColumns(given=surname + 1, surname=surname, is_guess=True)
    # Any other surname follows a single word, and mostly differs, unlike a role.
    surname = first + 1
    if mostly(first, r"[^\s가-힣]+") and mostly(surname, "[^가-힣]{2,}") and len(distinct[surname]) > half:
        return NameColumns(given=first, surname=surname, is_guess=True)
    return NameColumns(plain=first, is_guess=True)


def _distinct_names(table: Table) -> defaultdict[int, set[str]]:
    names = defaultdict(set)
    for line in table.lines:
        for column, text in line.cells.items():
            if NAME.fullmatch(text) and not exclusions.is_status(text):
                names[column].add(text)
    return names
