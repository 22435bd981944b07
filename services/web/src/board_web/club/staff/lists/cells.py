"""The cells of a member list: their text and formatting, and what an address or a name looks like."""

import re
import unicodedata
from collections.abc import Iterable
from dataclasses import dataclass

from django.core.validators import validate_email

from board_web.accounts.models import EMAIL_MAX

NO_RESULT = "=?"  # The text of a formula whose result the workbook does not store.
NAME = re.compile(
    r"""
    (?! (total | [합총소][ ]?계 | 총원?)\b | sum([ ]of\b | [\W\d]*$) )  # Not the total below a list,
    (?! .* (\bmembers | 명단 | 회원)$ )                     # and not a title.
    [^\W\d_] [^@:]*                                        # It begins with a letter.
    """,
    re.IGNORECASE | re.VERBOSE,
)
MAILBOX = re.compile(
    r"""
    (?P<name> [^@]* (?: [<(] | [가-힣][ ] ) )?  # `Ann <`, `Ann (`, or a Korean name and a space.
    [ ]? '?
    (?P<user> [^\s<>()@]+ )
    [ ]? @ [ ]?
    (?P<domain> [^\s<>()?,;']* \w )
    (?: \?\S* )?                               # The query of a mailto link.
    [ >)'.,;]*
    """,
    re.VERBOSE,
)
UNWANTED = re.compile(
    r"""
    mailto:
    | [\x00-\x08\x0e-\x1b\x7f\ud800-\udfff]     # Control characters that are not white space, and lone surrogates.
    | [\xad\u200b\u2060-\u2065\ufeff]           # Invisible characters.
    | [\u200e\u200f\u202a-\u202e\u2066-\u2069]  # Marks of the writing direction.
    | ^'(?=[-=+@\s])                            # Exports put an apostrophe before a text that looks like a formula.
    """,
    re.IGNORECASE | re.VERBOSE,
)


class FormattedRow(list[str]):
    """The texts of a workbook's row, with the formatting by which people take somebody off a list."""

    def __init__(self, texts: Iterable[str], *, is_hidden: bool, struck_columns: set[int]) -> None:
        super().__init__(texts)
        self.is_hidden = is_hidden
        self.struck_columns = struck_columns


@dataclass(frozen=True)
class Mailbox:
    """An address, and the name that its cell has beside it."""

    name: str
    user: str
    domain: str

    @property
    def address(self) -> str:
        return f"{self.user}@{self.domain}"

    @property
    def is_valid(self) -> bool:
        if len(self.address) > EMAIL_MAX or not validate_email.user_regex.match(self.user):
            return False
        return validate_email.validate_domain_part(self.domain)


def mailbox_in(text: str) -> Mailbox | None:
    """Parse a cell such as `ann@example.org` or `Ann <ann@example.org>`. Return None unless it has exactly one address."""
    match = MAILBOX.fullmatch(text) if "@" in text else None
    if match is None:
        return None
    name = match["name"] or ""
    return Mailbox(name.strip(" <(\"'"), match["user"], match["domain"].lower())


def clean(text: str) -> str:
    """Return a cell's visible text on one line."""
    normalized = unicodedata.normalize("NFKC", text)  # This composes Hangul and narrows ＠.
    return " ".join(UNWANTED.sub("", normalized).split())
