"""Turns a name as a member list has it, such as `Hill, Bob`, into one for a greeting or an account."""

import re
from contextlib import suppress

from servicekit.rest.problems import BadInput

from board_web.accounts import names, reserved_names

_SUFFIX = re.compile(r"(jr|sr|ii|iii|iv|ph\.?d|m\.?d|esq)\.?", re.IGNORECASE)
_REMARK = re.compile(r'\(.*?\)|\[.*?\]|".*?"|“.*?”')


def in_spoken_order(listed: str) -> str:
    """Return `Bob Hill` for `Hill, Bob`, and `Bob Hill Jr.` for `Hill, Bob, Jr.` Other names stay as they are."""
    if "," not in listed:
        return listed
    parts = [part.strip() for part in _REMARK.sub("", listed).split(",")]
    suffixes = [part for part in parts if _SUFFIX.fullmatch(part)]
    match [part for part in parts if part and part not in suffixes]:
        case [surname, given] if re.fullmatch("[가-힣]+", surname + given):
            return surname + given
        case [surname, given]:
            return " ".join([given, surname, *suffixes])
        case [whole]:
            return " ".join([whole, *suffixes])
        case _:
            return listed


def account_name(listed: str) -> str:
    """Return the longest form of the name that is valid for an account, or "" if there is none."""
    spoken = in_spoken_order(listed)
    words = _REMARK.sub("", spoken).split()
    forms = [spoken, " ".join(words)]
    if words[1:]:
        forms.append(f"{words[0]} {words[-1]}")
    for form in forms:
        with suppress(BadInput):
            name = names.parse_name(form)
            if not reserved_names.is_reserved(name):
                return name
    return ""
