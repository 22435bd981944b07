"""Names: what may be in one, and which two are the same."""

import unicodedata

import pytest
from board_web.accounts.names import fold, is_reserved, parse_name, skeleton
from servicekit.rest.problems import BadInput


@pytest.mark.parametrize(
    ("given", "shown"),
    [("minji", "minji"), (" jun_h ", "jun_h"), ("배포하는토끼", "배포하는토끼"), ("ｋａｆｋａ１", "kafka1"), ("김-7", "김-7")],
)
def test_good_names(given: str, shown: str) -> None:
    assert parse_name(given) == shown


def test_a_name_typed_on_another_system_is_the_same() -> None:
    """macOS takes syllables apart."""
    assert parse_name(unicodedata.normalize("NFD", "소나무")) == "소나무"


@pytest.mark.parametrize(
    "given",
    [
        "",
        "a",
        "가" * 21,
        "a/b",
        "a(b",
        "ß" * 11,
        "1st",
        "_x",
        "ㅋㅋ",
        "аdmin",
        "x@y",
        "<b>x",
        "user 7",
        "😀😀",
        "a\u200bb",
        "a\nb",
    ],
)
def test_bad_names(given: str) -> None:
    with pytest.raises(BadInput) as caught:
        parse_name(given)
    assert caught.value.field == "name"


def test_case_and_width_make_no_other_name() -> None:
    assert fold("Minji") == fold("ＭＩＮＪＩ") == fold(" minji ")
    assert fold("minji") != fold("minjl")


def test_names_that_a_reader_tells_apart_have_their_own_skeletons() -> None:
    assert len({skeleton(name) for name in ("ali", "all", "ian", "lan", "kim1", "kim2", "kim_1", "민지", "민주")}) == 9


@pytest.mark.parametrize("name", ["adrnin", "r00t", "Admln", "adm1n_kim", "admin7"])
def test_what_looks_like_staff_is_reserved(name: str) -> None:
    assert is_reserved(name)


def test_only_the_beginning_of_an_endless_name_is_normalized() -> None:
    assert len(fold("a" + "\u0301\u0316" * 20_000)) <= 100
