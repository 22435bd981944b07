"""The headings of names and addresses. Those of a member's status are in `exclusions`.

To add a heading, add it to its kind in `HEADINGS`, spelled as `key_of` returns it: "E-mail Address (home)" is `emailaddress`.
Then add a case to `test_headings` in tests/club/staff/test_member_list.py.
"""

import re


def _any_of(*patterns: str) -> str:
    return f"(?:{'|'.join(patterns)})"


EMAIL = _any_of(
    "(your|members?|primary|본인|회원)?(e?mail|이?메일|전자우편)(address|주소)?",
    "email1value",  # Google Contacts.
)
# A pattern has to match the whole key. A heading has the first kind that matches.
HEADINGS = {
    "full": _any_of("(full|display|real|member)s?name", "(회원)?(성명|성함)", "회원명", "회원이름", "실명", "姓名"),
    "first": _any_of("(first|given|fore)(names?)?"),
    # This is a given name if the table also has a surname, and else the whole name.
    "name": _any_of("(your)?names?", "이름"),
    "last": _any_of("(last|family|sur)(name)?", "성", "성씨"),
    "nick": _any_of("(nick|user|contacts?)name", "member", "닉네임", "별명", "회원"),
    "email": EMAIL,
    # Such a column may have somebody else's address, or a consent.
    "vague": f"(?!{EMAIL}$).*(email|메일|전자우편).*",
}
_PATTERNS = {kind: re.compile(pattern) for kind, pattern in HEADINGS.items()}
_SOMEBODY_ELSE = re.compile(
    r"emergency|parent|guardian|mother|father|spouse|partner|\bkin\b|refer|sponsor|assistant|비상|긴급|보호자|부모|배우자|추천",
    re.IGNORECASE,
)
_REMARK = re.compile(r"(?<=.)[(\[/].*")


def key_of(heading: str) -> str:
    """Return a heading in lower case, without spaces, punctuation, and what follows a bracket or a slash."""
    return re.sub(r"[\W_]", "", _REMARK.sub("", heading.lower()))


def kind_of(heading: str) -> str | None:
    key = key_of(heading)
    for kind, pattern in _PATTERNS.items():
        if pattern.fullmatch(key):
            return kind
    return None


def has_remark(heading: str) -> bool:
    return _REMARK.search(heading) is not None


def is_about_somebody_else(heading: str) -> bool:
    return _SOMEBODY_ELSE.search(heading) is not None


def columns_by_kind(cells: dict[int, str]) -> dict[str, int]:
    """Return the first column for each kind of heading in a row. `Name` wins over an earlier `Name (parent)`."""
    found: dict[str, int] = {}
    for column in sorted(cells, key=lambda column: has_remark(cells[column])):
        kind = kind_of(cells[column])
        if kind:
            found.setdefault(kind, column)
    return found
