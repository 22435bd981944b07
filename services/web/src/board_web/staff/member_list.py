"""Finds the people in the rows of a member list, and decides who of them needs an invitation. It stores nothing."""

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from django.core.validators import validate_email
from django.utils.translation import gettext as _

from board_web.accounts import admission
from board_web.accounts.models import EMAIL_MAX, NOTE_MAX, User
from board_web.accounts.names import fold

OPEN_MAX = 900  # Unused personal invitations. The preview has a field for each person, and Django accepts 1,000 in a form.
HEADINGS = {  # They match a heading in lower case, without spaces, punctuation, and what follows a bracket or a slash.
    "full": "(full|display|real|member|contact)s?name|(회원)?(성명|성함)|회원(명|이름)|실명|姓名",
    "first": "(first|given|fore)(names?)?",
    "name": "(your)?names?|이름",
    "last": "(last|family|sur)(name)?|성씨?",
    "nick": "(nick|user)name|member|닉네임|별명|회원",
    "email": ".*(email|메일|전자우편).*|mail(address)?",
}
NAME = re.compile(r"(?!(total|sum|[합총소] ?계|총원?)\b)[^\W\d_][^@:]*", re.IGNORECASE)
MAILBOX = re.compile(r"([^@]*(?:[<(]|[가-힣] ))? ?'?([^\s<>()@]+) ?@ ?([^\s<>()?,;']*\w)(?:\?\S*)?[ >)'.,;]*")
UNWANTED = re.compile("mailto:|[\0-\x08\x0e-\x1b\x7f\xad\u200b\u200e\u200f\u202a-\u202e\u2060-\u2069\ufeff]", re.IGNORECASE)


@dataclass(eq=False)
class Row:
    place: str  # The sheet and the row's number.
    name: str
    email: str
    problem: str  # Why this row is not invited.
    doubt: str = ""  # Why it is invited only if staff select it.


def understand(sheets: dict[str, dict[int, list[str]]]) -> Iterator[Row]:
    """Yield a `Row` for each row of `spreadsheets.read`, except those with the headings."""
    for title, sheet in sheets.items():
        rows = {number: dict(enumerate(texts)) for number, raw in sheet.items() if any(texts := list(map(_clean, raw)))}
        addressed = [number for number, cells in rows.items() if "@" in "".join(cells.values())]
        named = {number: _headings(rows[number]) for number in sorted(rows.keys() - addressed)}
        # A title or a member's role can look like one heading. So the row with the most wins, and below an address it needs two.
        candidates = [number for number in named if len(named[number]) > (number > min(addressed, default=number))]
        header = max(candidates, key=lambda number: len(named[number]), default=0)
        # Without headings the list begins at its first address. A file's only sheet may also have nothing but names.
        start = header or min(addressed, default=0 if len(sheets) == 1 else float("inf"))
        rows = {number: cells for number, cells in rows.items() if cells != rows.get(header)}
        columns = _guess_columns([cells for number, cells in rows.items() if number >= start], named.get(header, {}))
        for number, cells in rows.items():
            name, email, problem = _person(cells, columns) if number >= start else ("", "", _("Not below a heading such as Name"))
            place = (f"{title}, " if len(sheets) > 1 else "") + _("Row %(number)d") % {"number": number}
            yield Row(place, " ".join(cells.values()).strip() if problem else name, email, problem)


def _clean(cell: str) -> str:
    return " ".join(UNWANTED.sub("", unicodedata.normalize("NFKC", cell)).split())  # NFKC composes Hangul and narrows ＠.


def _headings(cells: dict[int, str]) -> dict[str, int]:
    """Return the first column for each kind of heading that this row has."""
    words = {column: re.sub(r"(?<=.)[(\[/].*|[\W_]", "", cell.lower()) for column, cell in cells.items() if cell}
    return {kind: column for column in reversed(words) for kind in HEADINGS if re.fullmatch(HEADINGS[kind], words[column])}


def _guess_columns(rows: list[dict[int, str]], named: dict[str, int]) -> dict[str, int]:
    """Add what the headings do not tell: the column with the most addresses, and the first one with mostly different names."""
    addresses = Counter(column for cells in rows for column, cell in cells.items() if MAILBOX.fullmatch(cell))
    names = Counter(column for column, cell in {pair for cells in rows for pair in cells.items()} if NAME.fullmatch(cell))
    likely = [column for column in names if 2 * names[column] >= len(rows) and named.keys() <= {"email"}]
    email = {"email": addresses.most_common(1)[0][0]} if addresses and named.get("email") not in addresses else {}
    return named | email | {"guess": min(likely, default=-1)}


def _person(cells: dict[int, str], columns: dict[str, int]) -> tuple[str, str, str]:
    """Return the name, the address, and why the row is of no use, if so."""
    cell = defaultdict(str, {kind: cells.get(column, "") for kind, column in columns.items()})
    given, family = (cell["first"] or cell["name"], cell["last"]) if cell["last"] else (cell["name"] or cell["first"], "")
    joined = family + given if re.fullmatch("[가-힣]+", family + given) else f"{given} {family}".strip()
    mailbox = MAILBOX.fullmatch(cell["email"])
    beside, email = ((mailbox[1] or "").strip(" <(\"'"), f"{mailbox[2]}@{mailbox[3].lower()}") if mailbox else ("", "")
    name = next((name for name in (cell["full"], joined, cell["nick"], beside, cell["guess"]) if name and "@" not in name), "")
    if re.fullmatch(r"(?i)\W*(|x|n/?a|none|null|없음)\W*", cell["email"]) and not any(map(MAILBOX.fullmatch, cells.values())):
        return name[:NOTE_MAX], "", "" if NAME.fullmatch(name) else _("No name and no address")
    is_valid = mailbox and validate_email.user_regex.match(mailbox[2]) and validate_email.validate_domain_part(mailbox[3])
    problem = _("The e-mail column needs one address, such as name@example.org")
    return (name[:NOTE_MAX], email, "") if is_valid and len(email) <= EMAIL_MAX else ("", "", problem)


def check(rows: list[Row]) -> list[Row]:
    """Mark duplicates, members and invited people, and return the rest. A name identifies only somebody without an address."""
    invited = admission.unused().exclude(delivery="").values_list("email", "note")
    members = User.objects.values_list("email", "name", "invitation_note")
    known = {fold(text): _("Already invited") for texts in invited for text in texts if text}
    known |= {fold(text): _("Already a member") for texts in members for text in texts if text}
    earlier, room = dict[str, str](), OPEN_MAX - len(invited)
    for row in sorted((row for row in rows if not row.problem), key=lambda row: not row.email):
        key = fold(row.email or row.name)
        row.problem = earlier.get(key) or known.get(key) or ("" if room > 0 else _("Too many invitations are unused"))
        row.doubt = _("Somebody with this name is a member or invited") if fold(row.name) in known else ""
        room -= not row.problem
        earlier = dict.fromkeys((key, fold(row.name)), _("Duplicate (%(place)s)") % {"place": row.place}) | earlier
    return [row for row in rows if not row.problem]
