"""Finds members by a part of their name, also while a Korean input method is still composing its last syllable."""

import re
import unicodedata

from django.db.models import Case, Q, QuerySet, When
from servicekit.db.ordering import CodePointOrder

from board_web.accounts.models import User
from board_web.accounts.name_keys import fold, plain
from board_web.accounts.selectors import is_active

SUGGESTIONS_MAX = 8
# Unicode orders syllables by initial consonant, vowel and final consonant, so a regex range covers all with the same beginning.
_FIRST_VOWEL, _LAST_VOWEL, _LAST_FINAL = "\u1161", "\u1175", "\u11c2"
# One more key turns ㅗ into a vowel up to ㅚ, ㅜ into one up to ㅟ, and ㅡ into ㅢ.
_LAST_COMPOUND = {"\u1169": "\u116c", "\u116e": "\u1171", "\u1173": "\u1174"}


def active() -> QuerySet[User]:
    """Return the accounts that are neither waiting for approval nor suspended."""
    return User.objects.filter(is_active())


def name_contains(typed: str) -> Q:
    """Match names in any case, with or without accents and spaces."""
    return Q(folded_name__contains=fold(typed)) | Q(plain_name__contains=plain(typed) or typed)


def suggestions(typed: str) -> list[str]:
    """Return names that contain what was typed behind an `@`. Those that begin with it come first."""
    folded = fold(typed)  # Normalizes case and width, like the column `folded_name`.
    pattern = re.escape(folded[:-1]) + _completions(folded[-1:])
    members = active().filter(Q(folded_name__regex=pattern) | name_contains(typed))
    rank = Case(When(folded_name__regex=f"^{pattern}", then=0), default=1)
    return list(members.order_by(rank, CodePointOrder("folded_name")).values_list("name", flat=True)[:SUGGESTIONS_MAX])


def _completions(character: str) -> str:
    """Return a pattern for what a half-typed character can become: while 지훈 is typed, the field shows ㅈ, 지, 짛 and 지후."""
    if "\u1100" <= character <= "\u1112":  # A lone initial consonant: match every syllable that begins with it.
        return _composed(f"[{character}{_FIRST_VOWEL}-{character}{_LAST_VOWEL}{_LAST_FINAL}]")
    if not "가" <= character <= "힣":  # Not a Hangul syllable.
        return re.escape(character)
    initial, vowel, *final = list(unicodedata.normalize("NFD", character))
    if not final:  # The syllable may still get a compound vowel or a final consonant.
        return _composed(f"[{character}-{initial}{_LAST_COMPOUND.get(vowel, vowel)}{_LAST_FINAL}]")
    # The final consonant, or the second half of a double one, may begin the next syllable: 짛 becomes 지후. The halves are read
    # from the Unicode name, such as HANGUL JONGSEONG NIEUN-CIEUC. JONGSEONG means final consonant, and CHOSEONG initial.
    *kept_consonants, next_initial = unicodedata.name(final[0]).split()[-1].split("-")
    short_syllable = initial + vowel + "".join(unicodedata.lookup(f"HANGUL JONGSEONG {name}") for name in kept_consonants)
    next_syllable = _completions(unicodedata.lookup(f"HANGUL CHOSEONG {next_initial}"))
    return f"({character}|{_composed(short_syllable)}{next_syllable})"


def _composed(text: str) -> str:
    return unicodedata.normalize("NFC", text)  # Joins consonants and vowels into syllables.
