"""Finds the people in the rows of a member list, and decides who of them needs an invitation. It stores nothing.

The steps are in the package `lists`. A new column heading goes into `lists/headings.py`.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePath

from django.utils.translation import gettext as _

from board_web.accounts import admission
from board_web.accounts.listed_names import in_spoken_order
from board_web.accounts.models import NOTE_MAX, User
from board_web.accounts.name_keys import fold
from board_web.club.staff.lists import cells, exclusions, tables
from board_web.club.staff.lists.columns import NO_COLUMN, Choice, Columns, detect
from board_web.club.staff.lists.tables import Layout, Line

OPEN_MAX = 900  # Unused personal invitations. The preview has a field for each person, and Django accepts 1,000 in a form.
_NO_ADDRESS = re.compile(r"\W*(|x|n/?a|none|null|없음)\W*", re.IGNORECASE)


@dataclass(eq=False)
class Row:
    place: str  # The sheet and the row's number.
    name: str
    email: str
    problem: str  # Why this row is not invited.
    unused: str = ""  # The other addresses in its cells.
    doubt: str = ""  # Why it is invited only if staff select it.


@dataclass
class Sheet:
    title: str
    layout: Layout
    is_only: bool

    def place(self, number: int) -> str:
        row = _("Row %(number)d") % {"number": number}
        return row if self.is_only else f"{self.title}, {row}"


def understand(sheets: dict[str, dict[int, list[str]]]) -> Iterator[Row]:
    """Yield a `Row` for each person in the rows of `spreadsheets.read`, and for each other row but those with headings."""
    for sheet in find_tables(sheets):
        yield from rows_of(sheet, {})


def find_tables(sheets: dict[str, dict[int, list[str]]]) -> list[Sheet]:
    is_only = len(sheets) == 1
    return [Sheet(title, tables.find(rows, is_only_sheet=is_only), is_only) for title, rows in sheets.items()]


def rows_of(sheet: Sheet, choices: dict[int, Choice], file_name: str = "") -> Iterator[Row]:
    """Yield the rows of one sheet. `choices` has the columns that staff have chosen, by `Table.number`."""
    # Mailchimp, for one, exports the people who have left as a file of their own.
    sheet_title = next(filter(exclusions.excludes, (sheet.title, PurePath(file_name).stem)), "")
    section_title = ""
    for line in sheet.layout.preamble:
        if exclusions.excludes(line.text):
            section_title = line.text
        yield Row(sheet.place(line.number), line.text, "", _("Not below a heading such as Name"))
    for table in sheet.layout.tables:
        columns = choices.get(table.number, Choice()).applied_to(detect(table))
        for line in table.lines:
            row = _person(sheet.place(line.number), line, columns)
            section_title = exclusions.title_after(line, section_title, is_person=not row.problem)
            row.doubt = _doubt(line, columns, sheet_title or section_title)
            yield row


def _person(place: str, line: Line, columns: Columns) -> Row:
    """Return the person in a line, or else all its text and the reason."""
    mailbox = cells.mailbox_in(line.cell(columns.email))
    name = columns.names.name_in(line)
    if mailbox and mailbox.name and (columns.names.is_guess or not name):
        name = mailbox.name
    problem = _problem(line, columns, name, mailbox)
    if problem:
        return Row(place, line.text, "", problem)
    email = mailbox.address if mailbox else ""
    return Row(place, name[:NOTE_MAX], email, "", unused=_other_addresses(line, columns, email))


def _problem(line: Line, columns: Columns, name: str, mailbox: cells.Mailbox | None) -> str:
    address_text = line.text if columns.email is None else line.cell(columns.email)
    if cells.NO_RESULT in name.split() + address_text.split():
        return _("A formula has no stored result. Open the file in a spreadsheet program, and save it again")
    if mailbox and mailbox.is_valid:
        return ""
    if not _is_without_address(line, columns):
        return _("The e-mail column needs one address, such as name@example.org")
    if not cells.NAME.fullmatch(name):
        return _("No name and no address")
    return ""


def _is_without_address(line: Line, columns: Columns) -> bool:
    """Return whether the person has no address, as opposed to a mistyped one, or one that has slipped into another column."""
    if columns.email == NO_COLUMN:
        return True
    if not _NO_ADDRESS.fullmatch(line.cell(columns.email)):
        return False
    return not any(cells.mailbox_in(text) for text in line.cells.values())


def _other_addresses(line: Line, columns: Columns, email: str) -> str:
    other_cells = " ".join(text for column, text in line.cells.items() if column != columns.email)
    addresses = [word for word in other_cells.split() if "@" in word[1:-1]]
    return " ".join(address for address in addresses if address.lower() != email.lower())


def _doubt(line: Line, columns: Columns, excluding_title: str) -> str:
    """Return why this person is not preselected, or ""."""
    if line.is_hidden:
        return _("Hidden or filtered out in the file")
    if line.struck_columns & {columns.email, *columns.names.used()}:
        return _("Struck out in the file")
    if excluding_title:
        return _("Listed under “%(title)s”") % {"title": excluding_title}
    excluding_cell = exclusions.excluding_cell(line, columns.status, columns.names.used())
    if excluding_cell:
        return _("The file says “%(text)s”") % {"text": excluding_cell}
    if columns.is_email_unclear:
        return _("The address may be somebody else’s")
    return ""


def check(rows: list[Row]) -> list[Row]:
    """Mark duplicates, members and invited people, and return the rest. A name identifies only somebody without an address."""
    # Of duplicates the first one stays, and the last people may find no room. So the best rows go first.
    people = sorted(_without_problem(rows), key=lambda row: (not row.email, bool(row.doubt)))
    invited = list(admission.unused().exclude(delivery="").values_list("email", "note"))
    _share_doubts(people)
    _mark_known(people, invited)
    _mark_duplicates(people)
    room = max(0, OPEN_MAX - len(invited))
    preselected_first = sorted(_without_problem(people), key=lambda row: bool(row.doubt))
    for row in preselected_first[room:]:
        row.problem = _("Too many invitations are unused")
    return _without_problem(rows)


def _without_problem(rows: list[Row]) -> list[Row]:
    return [row for row in rows if not row.problem]


def _key(name_or_address: str) -> str:
    return fold(in_spoken_order(name_or_address))


def _identity(row: Row) -> str:
    return _key(row.email or row.name)


def _share_doubts(people: list[Row]) -> None:
    """Doubt all rows of a person if one is doubted: somebody on the sheet of banned people may still be on the main one."""
    doubted = {_identity(row): row for row in people if row.doubt}
    for row in people:
        other = doubted.get(_identity(row)) or doubted.get(_key(row.name))
        if other and not row.doubt:
            row.doubt = f"{other.doubt} ({other.place})"


def _mark_known(people: list[Row], invited: list[tuple[str, str]]) -> None:
    members = User.objects.values_list("email", "name", "invitation_note")
    member_keys = {_key(text) for texts in members for text in texts if text}
    invited_keys = {_key(text) for texts in invited for text in texts if text}
    known_keys = member_keys | invited_keys
    for row in people:
        if _identity(row) in member_keys:
            row.problem = _("Already a member")
        elif _identity(row) in invited_keys:
            row.problem = _("Already invited")
        elif _key(row.name) in known_keys and not row.doubt:
            row.doubt = _("Somebody with this name is a member or invited")


def _mark_duplicates(people: list[Row]) -> None:
    first_places: dict[str, str] = {}
    for row in people:
        identity = _identity(row)
        if identity in first_places:
            row.problem = _("Duplicate (%(place)s)") % {"place": first_places[identity]}
        first_places.setdefault(identity, row.place)
        first_places.setdefault(_key(row.name), row.place)
