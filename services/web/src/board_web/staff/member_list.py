"""Finds the people in the rows of a member list, and decides who of them needs an invitation. It stores nothing."""

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from sys import maxsize

from django.core.validators import validate_email
from django.utils.translation import gettext as _

from board_web.accounts import admission
from board_web.accounts.models import EMAIL_MAX, NOTE_MAX, User
from board_web.accounts.names import fold

OPEN_MAX = 900  # Unused personal invitations. The preview has a field for each person, and Django accepts 1,000 in a form.
HEADINGS = {  # They match a heading in lower case, without spaces, punctuation, and what follows a bracket or a slash.
    "full": "(full|display|real|member)s?name|(회원)?(성명|성함)|회원(명|이름)|실명|姓名",
    "first": "(first|given|fore)(names?)?",
    "name": "(your)?names?|이름",
    "last": "(last|family|sur)(name)?|성씨?",
    "nick": "(nick|user|contacts?)name|member|닉네임|별명|회원",
    "email": (EMAIL := "(your|members?|본인|회원)?(e?mail|이?메일|전자우편)(address|주소)?"),
    "vague": f"(?!{EMAIL}$).*(email|메일|전자우편).*",  # Such a column may have somebody else's address, or a consent.
}
NAME = re.compile(r"(?!(total|sum|[합총소] ?계|총원?)\b|.*(\bmembers|명단|회원)$)[^\W\d_][^@:]*", re.IGNORECASE)
MAILBOX = re.compile(r"([^@]*(?:[<(]|[가-힣] ))? ?'?([^\s<>()@]+) ?@ ?([^\s<>()?,;']*\w)(?:\?\S*)?[ >)'.,;]*")
UNWANTED = re.compile("mailto:|[\0-\x08\x0e-\x1b\x7f\xad\u200b\u200e\u200f\u202a-\u202e\u2060-\u2069\ufeff]", re.IGNORECASE)


@dataclass(eq=False)
class Row:
    place: str  # The sheet and the row's number.
    name: str
    email: str
    problem: str  # Why this row is not invited.
    unused: str = ""  # The other addresses in its cells.
    doubt: str = ""  # Why it is invited only if staff select it.


def understand(sheets: dict[str, dict[int, list[str]]]) -> Iterator[Row]:
    """Yield a `Row` for each person in the rows of `spreadsheets.read`, and for each other row but those with headings."""
    for title, sheet in sheets.items():
        rows = {number: dict(enumerate(texts)) for number, raw in sheet.items() if any(texts := list(map(_clean, raw)))}
        named = {number: _headings(cells) for number, cells in rows.items() if "@" not in "".join(cells.values())}
        # Without headings the list begins at its first address. A file's only sheet may also have nothing but names.
        first = min(rows.keys() - named.keys(), default=0 if len(sheets) == 1 else maxsize)
        # A title or a member's role can look like one heading. So two win over one, and below an address a row needs two.
        sure = {number: named[number].keys() - {"vague"} for number in named if len(named[number]) > (0 < first < number)}
        start = max(sure, key=lambda at: (at < first and bool(sure[at] - {"nick"}), len(named[at]) > 1), default=first)
        for top, end in pairwise([0, start, *(number for number in sure if number > start and len(sure[number]) > 1), maxsize]):
            heading = rows[top] if top in sure else {}
            table = {number: cells for number, cells in rows.items() if top <= number < end and cells != heading}
            columns = _guess_columns(list(table.values()), named.get(top, {})) if top >= start else {}
            for number, cells in table.items():
                place = (f"{title}, " if len(sheets) > 1 else "") + _("Row %(number)d") % {"number": number}
                yield from (_person(place, part, columns) for part in _split(cells, heading, columns))


def _split(cells: dict[int, str], heading: dict[int, str], columns: dict[str, int]) -> list[dict[int, str]]:
    """Return the cells of each person in a row. It has several below repeated headings, or if it is a list of recipients."""
    if columns and not heading and all(MAILBOX.fullmatch(cell) for cell in cells.values() if cell):
        return [{columns["email"]: cell} for cell in cells.values() if cell]
    used = heading.keys() & columns.values()
    shifts = [shift for shift in heading if shift and used and all(heading.get(at + shift) == heading[at] for at in used)]
    edges = pairwise([0, *(min(used) + shift for shift in shifts), len(cells)])
    parts = [{at - by: cells.get(at, "") for at in range(*edge)} for by, edge in zip([0, *shifts], edges, strict=True)]
    return [part for part in parts if re.search(r"[^\W\d]", "".join(part.values()))] or [cells]


def _clean(cell: str) -> str:
    return " ".join(UNWANTED.sub("", unicodedata.normalize("NFKC", cell)).split())  # NFKC composes Hangul and narrows ＠.


def _headings(cells: dict[int, str]) -> dict[str, int]:
    """Return the first column for each kind of heading that this row has. `Email` wins over `Email (parent)`."""
    words = {column: re.sub(r"(?<=.)[(\[/].*|[\W_]", "", cell.lower()) for column, cell in cells.items() if cell}
    ranked = sorted(words, key=lambda column: (bool(re.search(r".[(\[/]", cells[column])), column), reverse=True)
    return {kind: column for column in ranked for kind in HEADINGS if re.fullmatch(HEADINGS[kind], words[column])}


def _guess_columns(rows: list[dict[int, str]], named: dict[str, int]) -> dict[str, int]:
    """Add what the headings do not tell: the column with the most addresses, and the first one with mostly different names."""
    addresses = Counter(column for cells in rows for column, cell in cells.items() if MAILBOX.fullmatch(cell))
    headed = named.get("email", named.get("vague", -1))
    is_right = headed in addresses or ("email" in named and len(named) > 1)  # A single heading may be a title.
    columns = named | {"email": headed if is_right else max(addresses, key=addresses.__getitem__, default=-1), "vague": -1}
    if named.keys() - {"email", "vague"}:
        return columns
    names = Counter(column for column, cell in {pair for cells in rows for pair in cells.items()} if NAME.fullmatch(cell))
    name = min((column for column in names if 2 * names[column] >= len(rows)), default=-1)
    # A name may have two columns. A Korean surname is one syllable. Any other must mostly differ, unlike a role.
    korean, western = "[가-힣]\t[가-힣]{1,2}", r"[^가-힣]{2,}\t[^\s가-힣]+" if 2 * names[name + 1] > len(rows) else "$"
    for last, first, pattern in ((name - 1, name, korean), (name, name + 1, korean), (name + 1, name, western)):
        if 2 * sum(bool(re.fullmatch(pattern, f"{cells.get(last, '')}\t{cells.get(first, '')}")) for cells in rows) > len(rows):
            return columns | {"last": last, "first": first}
    return columns | {"guess": name}


def _person(place: str, cells: dict[int, str], columns: dict[str, int]) -> Row:
    """Return the person in these cells, or else all their text and the reason. `columns` is empty above the list."""
    cell = defaultdict(str, {kind: cells.get(column, "") for kind, column in columns.items()})
    given, family = (cell["first"] or cell["name"], cell["last"]) if cell["last"] else (cell["name"] or cell["first"], "")
    joined = family + given if re.fullmatch("[가-힣]+", family + given) else f"{given} {family}".strip()
    mailbox, text = MAILBOX.fullmatch(cell["email"]), " ".join(cells.values()).strip()
    beside, email = ((mailbox[1] or "").strip(" <(\"'"), f"{mailbox[2]}@{mailbox[3].lower()}") if mailbox else ("", "")
    name = next((name for name in (cell["full"], joined, cell["nick"], beside, cell["guess"]) if name and "@" not in name), "")
    if re.fullmatch(r"(?i)\W*(|x|n/?a|none|null|없음)\W*", cell["email"]) and not any(map(MAILBOX.fullmatch, cells.values())):
        problem = "" if NAME.fullmatch(name) else _("No name and no address")
    else:
        is_valid = mailbox and validate_email.user_regex.match(mailbox[2]) and validate_email.validate_domain_part(mailbox[3])
        problem = (
            "" if is_valid and len(email) <= EMAIL_MAX else _("The e-mail column needs one address, such as name@example.org")
        )
    if problem:
        return Row(place, text, "", problem if columns else _("Not below a heading such as Name"))
    others = (word for column in cells.keys() - {columns["email"]} for word in cells[column].split() if "@" in word[1:-1])
    return Row(place, name[:NOTE_MAX], email, "", " ".join(word for word in others if word.lower() != email.lower()))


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
