"""Tests of the table of allowed transitions between Raft roles."""

import pytest
from tinykraft.raft.roles import TRANSITIONS, Role, check


def test_every_role_is_in_the_transition_table() -> None:
    assert set(TRANSITIONS) == set(Role)
    assert all(after in TRANSITIONS for targets in TRANSITIONS.values() for after in targets)


@pytest.mark.parametrize("before", Role)
@pytest.mark.parametrize("after", Role)
def test_only_listed_transitions_are_allowed(before: Role, after: Role) -> None:
    if after in TRANSITIONS[before]:
        check(before, after)
    else:
        with pytest.raises(AssertionError, match=f"a voter cannot go from {before} to {after}"):
            check(before, after)


def test_only_a_candidate_can_become_the_leader() -> None:
    assert [role for role in Role if Role.LEADER in TRANSITIONS[role]] == [Role.CANDIDATE]
