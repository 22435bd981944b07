"""Tests of which names under one address a member gets. Korean test data: 김민지 and 김민수 are two people."""

import pytest
from board_web.club.importing.names import own_names

IVY = {"Ivy Park", "Park, Ivy", "I. Park", "IVY PÁRK"}


@pytest.mark.parametrize(
    ("member", "own", "others"),
    [
        ("Ivy Park", {*IVY, "iv…"}, set()),
        ("hiker7", {*IVY, "iv…"}, set()),
        ("Ivy Park", {"iv…"}, set()),
        ("Ivy Park", IVY, {"Tom Park", "Park", "iv…"}),
        ("Ivy Park", {"Ivy Park"}, {"Ian Park", "I. Park"}),
        ("park", set(), {"Ivy Park", "Tom Park"}),
        ("Hal New", {"Hal New"}, {"Gil Old", "se…"}),
        ("hal", {"Hal New"}, {"Gil Old"}),
        ("HalNew", {"Hal New"}, {"Gil Old"}),
        ("Hal New", set(), {"Gil Old"}),
        ("hiker7", set(), {"Hal New", "Gil Old"}),
        ("김민지", {"김민지", "김 민지"}, {"김민수"}),
    ],
)
def test_a_member_gets_only_the_names_that_are_clearly_theirs(member: str, own: set[str], others: set[str]) -> None:
    assert own_names(member, own | others) == own
