"""The reading policy decides which boards and posts guests, members and staff may read (docs/private.md).

An audience is EVERYBODY (guests), MEMBERS or STAFF. `Policy(site, boards, revision)` has the audience of the whole site and of
each board (forum section) by id. `Scope(policy, audience, look_up)` is what one audience may read: `board_ids` is None if it may
read all boards, and `readable` filters post ids, whose audiences it gets from `look_up`.
"""

from collections.abc import Collection
from types import SimpleNamespace

import pytest
from board_rules.reading import mode
from board_rules.reading.policy import AUDIENCES, EVERYBODY, MEMBERS, STAFF, UNRESTRICTED, Policy, Scope, audience_of

BOARDS = {3: STAFF, 2: MEMBERS, 1: EVERYBODY}


def test_audience_of_distinguishes_guests_members_and_staff() -> None:
    users = [SimpleNamespace(is_authenticated=known, is_staff=staff) for known in (False, True) for staff in (False, True)]
    assert [audience_of(user) for user in (None, *users)] == [EVERYBODY, EVERYBODY, EVERYBODY, MEMBERS, STAFF]


@pytest.mark.parametrize(
    ("site", "audience", "may_enter", "board_ids"),
    [
        (EVERYBODY, EVERYBODY, True, (1,)),
        (EVERYBODY, MEMBERS, True, (1, 2)),
        (MEMBERS, EVERYBODY, False, ()),
        (MEMBERS, MEMBERS, True, (1, 2)),
        (MEMBERS, STAFF, True, None),
    ],
)
def test_a_reader_needs_the_rights_to_both_the_site_and_the_board(
    site: str, audience: str, may_enter: bool, board_ids: tuple[int, ...] | None
) -> None:
    scope = Scope(Policy(site, BOARDS), audience)
    assert (scope.may_enter, scope.board_ids) == (may_enter, board_ids)


def test_an_unknown_board_is_as_private_as_the_most_private_one() -> None:
    policies = [Policy(), Policy(MEMBERS), Policy(boards={2: MEMBERS}), Policy(boards=BOARDS)]
    assert [policy.audience_of_board(9) for policy in policies] == [EVERYBODY, MEMBERS, MEMBERS, STAFF]
    assert [policy.is_public for policy in policies] == [True, False, False, False]


def test_posts_are_looked_up_only_if_some_could_be_closed_to_the_reader() -> None:
    asked: list[Collection[int]] = []
    # The lookup records its calls. BOARDS here stands for the audiences of posts 1 to 3, and post 9 is unknown.
    guest, member, staff = (
        Scope(Policy(boards=BOARDS), audience, lambda ids: asked.append(ids) or BOARDS) for audience in AUDIENCES
    )
    assert (staff.readable([3, 9]), member.readable([]), UNRESTRICTED.readable([9]), asked) == ({3, 9}, set(), {9}, [])
    assert (guest.readable([1, 2, 3, 9]), member.readable(["2", "3", "9"])) == ({1}, {"2"})
    assert asked == [{1, 2, 3, 9}, {2, 3, 9}]


def test_readers_share_a_cache_only_if_they_may_read_the_same_posts() -> None:
    policies = [Policy(EVERYBODY, BOARDS, "a"), Policy(EVERYBODY, BOARDS, "b"), Policy(MEMBERS, BOARDS, "a")]
    keys = [Scope(policy, audience).cache_key for policy in policies for audience in (EVERYBODY, MEMBERS)]
    assert len({*keys, Scope().cache_key}) == 7  # Six distinct keys, and that of an unrestricted reader.
    assert {Scope(policy, STAFF).cache_key for policy in policies} == {Scope().cache_key}


@pytest.mark.parametrize(("value", "is_checking"), [("", True), ("off", False), ("strict", True), ("of", True)])
def test_only_off_disables_the_checks(monkeypatch: pytest.MonkeyPatch, value: str, is_checking: bool) -> None:
    monkeypatch.setenv("READING_CHECKS", value)
    assert mode.is_checking() == is_checking
