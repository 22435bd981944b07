"""Tests of account names: which characters are allowed, which names count as equal or similar, and which are reserved.

`parse_name` validates and normalizes a name. `fold` returns a key that ignores case and width, and `skeleton` a key that is equal
for look-alike names (Unicode UTS #39). Many names here mix in Cyrillic or Greek letters that look like Latin ones.
"""

import re
import unicodedata
from contextlib import suppress
from itertools import product

import pytest
from board_rules import mentions
from board_web.accounts.api import SCRIPT_LETTERS
from board_web.accounts.name_keys import fold, look_alike, skeleton
from board_web.accounts.names import parse_name
from board_web.accounts.reserved_names import is_reserved
from servicekit.rest.problems import BadInput


@pytest.mark.parametrize(
    ("typed_name", "stored_name"),
    [("minji", "minji"), (" jun_h ", "jun_h"), ("배포하는토끼", "배포하는토끼"), ("ｋａｆｋａ１", "kafka1"), ("김-7", "김-7")],
)
def test_valid_name_is_accepted_and_normalized(typed_name: str, stored_name: str) -> None:
    assert parse_name(typed_name) == stored_name


def test_decomposed_hangul_is_normalized_to_the_same_name() -> None:
    """macOS decomposes syllables (NFD)."""
    assert parse_name(unicodedata.normalize("NFD", "소나무")) == "소나무"


@pytest.mark.parametrize(
    "name",
    [
        "",
        "a",
        "가" * 21,
        "a/b",
        "a(b",
        "ß" * 11,  # Too long once it is folded to "ss".
        "i\u0307" * 11,  # "i" with a combining dot above.
        "i\u0307",
        "1st",
        "_x",
        "ㅋㅋ",  # Korean consonants that form no syllable.
        "аdmin",  # The first letter is Cyrillic.
        "x@y",
        "<b>x",
        "user 7",
        "😀😀",
        "a\u200bb",  # A zero-width space.
        "a\nb",
    ],
)
def test_invalid_name_is_rejected(name: str) -> None:
    with pytest.raises(BadInput) as caught:
        parse_name(name)
    assert caught.value.field == "name"


def test_names_that_differ_only_in_case_or_width_are_equal() -> None:
    assert fold("Minji") == fold("ＭＩＮＪＩ") == fold(" minji ")
    assert fold("minji") != fold("minjl")


def test_visually_distinct_names_have_different_skeletons() -> None:
    assert len({skeleton(name) for name in ("ali", "all", "ian", "lan", "kim1", "kim2", "kim_1", "민지", "민주")}) == 9


@pytest.mark.parametrize("name", ["adrnin", "r00t", "Admln", "adm1n_kim", "admin7"])
def test_names_that_look_like_staff_are_reserved(name: str) -> None:
    assert is_reserved(name)


def test_only_the_beginning_of_a_very_long_name_is_normalized() -> None:
    """Unicode normalization takes quadratic time on stacked combining marks."""
    assert len(fold("a" + "\u0301\u0316" * 20_000)) <= 100


@pytest.mark.parametrize(
    "name",
    [
        # Cyrillic, Chinese, Japanese, Korean, Greek and extended Latin. Japanese and Korean names may combine scripts.
        *(
            "Ольга",
            "王伟",
            "さくら",
            "佐々木さくら",
            "ジョン・スミス",
            "ルーシー",
            "金민지",
            "Kenji山田",
            "Οδυσσέας",
            "Əli",
            "Ọlọ́run",
        ),
        # Arabic, Hebrew, South and Southeast Asian scripts, Armenian and Georgian, with the marks and joiners that they need.
        *(
            "محمد علي",
            "مُحَمَّد",
            "علی\u200cرضا",
            "علي٢",
            "דָּוִד",
            "ג׳ורג׳",
            "प्रिया शर्मा",
            "ශ්\u200dරී",
            "น้ำฝน",
            "ကျော်",
            "Մարիամ",
            "ნინო",
        ),
    ],
)
def test_a_name_in_any_script_is_kept_as_it_was_typed(name: str) -> None:
    assert parse_name(name) == unicodedata.normalize("NFC", name) and not is_reserved(name)


@pytest.mark.parametrize(
    ("code", "names"),
    [
        # Each name mixes two scripts, in its letters, digits or marks.
        ("name_scripts", ["Оlga", "pаypal", "gօօgle", "Aλex", "Ольга Kim", "さ민", "abcש", "علي1٢", "kim१", "ol\u05b7ga"]),
        (
            "name_letters",
            # Joiners, direction marks and other invisible characters.
            ["ol\u200cga", "ol\u200dga", "ol\u202ega", "דוד\u200f", "ol\u034fga", "王\ufe00伟", "민\u3164지", "ol\u00adga"],
        ),
        (
            "name_letters",
            # Misplaced or stacked combining marks, an Arabic filler, misplaced joiners, and a leading digit.
            ["\u0301ab", "a\u0301\u0301b", "a\u0300\u0301\u0302\u0303\u0304b", "محـمد", "علی\u200c", "دا\u200cود", "١علي"],
        ),
    ],
)
def test_mixed_scripts_and_invisible_characters_are_refused(code: str, names: list[str]) -> None:
    for name in names:
        with pytest.raises(BadInput) as caught:
            parse_name(name)
        assert caught.value.code == code, name


@pytest.mark.parametrize(
    "pair",
    [
        *(
            "olga/oIga",
            "Olga/OIga",
            "Ian/lan",
            "ape/аре",
            "apple/аррӏе",
            "Bepa/Вера",
            "ANNA/ΑΝΝΑ",
            "olga/ᴏlga",
            "Lisa Lee/lisalee",
        ),
        *(
            "カロ/力口",
            "へい/ヘい",
            "علي/علی",
            "علیرضا/علی\u200cرضا",
            "محمد/مُحَمَّد",
            "דוד/דָּוִד",
            "Вера Ким/вераким",
            "Ştefan/Ștefan",
        ),
    ],
)
def test_confusable_names_are_detected_as_alike(pair: str) -> None:
    """Each pair is two names, separated by a slash, that a reader could mistake for each other."""
    assert look_alike(*pair.split("/"))


@pytest.mark.parametrize(
    "pair",
    [
        *("Ian/Lan", "Ina/Lna", "Mamie/Marnie", "Thom/Thorn", "Savva/Sawa", "Hùng/Hưng", "Lan/Lân", "Olga/Ольга", "Вера/Бера"),
        *("Vik/Νικ", "Мария/Марйя", "かな/がな", "王伟/王玮", "राम/रमा", "कमल/कमला", "ปู/ปี", "حسن/حسين", "חנה/הנה"),
    ],
)
def test_distinct_names_are_not_detected_as_alike(pair: str) -> None:
    """Each pair is two names, separated by a slash, that are similar but visibly different."""
    assert not look_alike(*pair.split("/"))


def test_a_reserved_word_in_another_script_is_reserved() -> None:
    """The names imitate "ADMIN", "STAFF" and "system" with Greek or Cyrillic letters."""
    assert is_reserved("ΑDΜΙΝ") and is_reserved("ЅТАFF") and is_reserved("ѕуѕtem")


@pytest.mark.full
def test_every_accepted_name_can_be_mentioned() -> None:
    """Every valid name can be written as @name. `words_in` finds a text's mentions, and `names_in` the names they may mean."""
    valid_names = []
    # Try each letter, mark and number (category L, M or N) in a name. The ranges skip the large Han and Hangul blocks.
    for character in map(chr, (*range(0xA0, 0x3400), *range(0xA000, 0xAC00), *range(0xFB00, 0x20000))):
        if unicodedata.category(character)[0] in "LMN":
            with suppress(BadInput):
                valid_names.append(parse_name(character * 2 if character.isalpha() else f"ab{character}"))
    missed_names = [
        name for name in valid_names if not any(fold(name) in mentions.names_in(word) for word in mentions.words_in(f"@{name}"))
    ]
    # The name in small katakana shows that the loop has reached rare letters.
    assert "ㇷㇷ" in valid_names and not missed_names


@pytest.mark.full
@pytest.mark.parametrize("letter", SCRIPT_LETTERS)
def test_the_letters_of_the_published_pattern_are_accepted(letter: str) -> None:
    """SCRIPT_LETTERS are the regular expressions for one letter of each script, from the API's pattern for names."""
    # Expand each character class of the expression: the first has the base letters, and the others their optional marks.
    character_classes = re.findall(r"\[.*?]", letter)
    bases, *marks = ([chr(code) for code in range(0xA000) if re.match(pattern, chr(code))] for pattern in character_classes)
    # Build a name from each base letter, and a name from the first base letter with each combination of marks.
    names = [f"{base} {bases[0]}" for base in bases]
    names += [bases[0] + "".join(combination) for combination in product(*marks) if combination]
    assert len(names) > 20 and [parse_name(name) for name in names] == names
