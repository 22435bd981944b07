"""Detects user names that readers would mistake for staff or for a deleted account, also in a disguised spelling."""

import re
import unicodedata

from board_web.accounts.name_keys import TYPED_MAX, fold, plain, skeleton
from board_web.accounts.unicode_tables import prototype_of

_PLACEHOLDERS = ("former member", "탈퇴한 회원")  # Pages show these for a deleted account, in English and Korean.
# Readers would mistake a user with such a word in their name for staff.
RESERVED_WORDS = {
    "admin",
    "administrator",
    "moderator",
    "operator",
    "root",
    "staff",
    "system",
    "관리자",  # administrator
    "운영자",  # operator
    "운영진",  # staff
}


def is_reserved(name: str) -> bool:
    """Return whether this name is forbidden at sign-up. Only `manage.py tokens` can create such accounts."""
    name = unicodedata.normalize("NFKC", name[:TYPED_MAX])
    # Also check the Latin look-alike of the unfolded name: a letter of another script may look Latin only as a capital.
    spellings = fold(name), "".join(map(prototype_of, name))
    # Check the whole text, its runs of letters (for `admin2`), and its runs of letters and digits (for `r00t`).
    words = [word for text in spellings for word in (text, *re.findall(r"[^\W\d_]+", text), *re.findall(r"[^\W_]+", text))]
    reserved_keys = {_coarse_skeleton(word) for word in (*RESERVED_WORDS, *_PLACEHOLDERS)}
    return not reserved_keys.isdisjoint(map(_coarse_skeleton, words))


def _coarse_skeleton(word: str) -> str:
    """Normalize more coarsely than `skeleton`, so that `adrnin` and `admln` count as `admin`."""
    return skeleton(plain(word)).replace("i", "l").replace("rn", "m")
