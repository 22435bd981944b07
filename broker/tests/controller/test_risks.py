"""Unit tests of the warnings about risky administrative changes. `cli/test_risks.py` covers those that real commands reach.

Each `of_*` function yields the `Risk(subject, consequence)` items of one kind of change, and `lines` turns them into warnings.
`Assignment(replicas)` holds a partition's brokers, and `.towards(target)` is the assignment while it is being moved there.
"""

from tinykraft.config import BrokerConfig, TopicConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.controller import risks
from tinykraft.controller.assignment import Assignment
from tinykraft.controller.risks import LINES_MAX, Risk, Topic, lines, of_credential, of_topic


def reassigned(old: Assignment, new: Assignment, isr: tuple[int, ...] = (1,), **settings: str) -> list[str]:
    """Return the warnings for a change of one partition's assignment. Brokers 1 and 2 share a rack."""
    config = TopicConfig(BrokerConfig(SHIPPED), {name.replace("_", "."): value for name, value in settings.items()})
    return lines(of_topic("t", Topic(config, {0: old}, {0: isr}), Topic(config, {0: new}), {1: "a", 2: "a", 3: "b"}))


def test_moving_to_stopped_brokers_warns() -> None:
    # Only brokers 1 to 3 are running.
    assert reassigned(Assignment((1,)), Assignment((1,)).towards([9])) == ["t: none of the assigned brokers is running"]


def test_clean_cancellation_does_not_warn_of_fewer_replicas() -> None:
    growing = Assignment((1,)).towards([1, 2, 3])
    assert reassigned(growing, Assignment((1,)), min_insync_replicas="2", unclean_leader_election_enable="true") == []


def test_weakness_that_existed_before_the_move_does_not_warn() -> None:
    assert reassigned(Assignment((1,)), Assignment((1,)).towards([2]), min_insync_replicas="2") == []
    assert reassigned(Assignment((1,)), Assignment((1,)).towards([1, 2]), min_insync_replicas="3") == []


def test_without_super_users_only_a_deleted_credential_is_a_risk() -> None:
    # The arguments: the user, the credential's mechanism, the mechanism between brokers, and the super users.
    assert not list(of_credential("any", "SCRAM-SHA-256", "SCRAM-SHA-256", [], deleted=False))
    assert not list(of_credential("any", "SCRAM-SHA-256", "PLAIN", [], deleted=True))
    assert list(of_credential("any", "SCRAM-SHA-256", "SCRAM-SHA-256", [], deleted=True))


def test_warning_lines_are_limited_and_names_are_escaped() -> None:
    assert lines(Risk(name, "lost") for name in "abcdefg") == ["a, b, c, d, e and 2 more: lost"]
    assert lines(Risk("t", str(number)) for number in range(LINES_MAX + 7))[LINES_MAX:] == ["there are 7 more risks"]
    assert lines([Risk("group a\nb", "lost")]) == ["'group a\\nb': lost"]


def test_fewer_replicas_are_a_risk_and_so_is_a_minimum_that_they_cannot_meet() -> None:
    three = Assignment((1, 2, 3))
    assert reassigned(three, three.towards([1, 3]), min_insync_replicas="2") == [
        "t: the replication factor falls from 3 to 2, so fewer failures lose its data"
    ]
    assert reassigned(three, three.towards([1]), min_insync_replicas="2")[1:] == [
        "t: acks=all is acknowledged by only 1 replica(s), although min.insync.replicas is 2"
    ]


def test_a_move_into_one_rack_is_a_risk() -> None:
    spread, together = Assignment((1, 3)), Assignment((1, 2))
    assert reassigned(spread, spread.towards([1, 2])) == [
        "t: all replicas of a partition are in one rack, whose failure loses its data"
    ]
    assert reassigned(together, together.towards([2, 1])) == reassigned(spread, spread.towards([2, 3])) == []


def test_with_unclean_elections_a_move_and_its_cancellation_are_risks() -> None:
    before, moving = Assignment((1,)), Assignment((1,)).towards([2, 3])
    assert reassigned(before, moving, unclean_leader_election_enable="true") == [
        "t: with unclean.leader.election.enable, an incomplete copy can replace the old replicas if they fail meanwhile"
    ]
    assert reassigned(moving, before, isr=(2,), unclean_leader_election_enable="true") == [
        "t: a cancellation leaves no replica that is known to be in sync, so records that only the new ones had are lost"
    ]


def test_only_offsets_beyond_the_committed_one_warn_of_skipped_records() -> None:
    committed = {("t", 0): 0, ("t", 1): 5, ("t", 2): 6, ("t", 3): -1, ("u", 0): 1}
    new = {("t", index): 5 for index in range(5)}
    assert lines(risks.of_offset_reset("g", committed, new)) == [
        "group g in t-0: the new offset skips records that the group has not read"
    ]
    assert lines(risks.of_deleted_records("g", committed, new)) == [
        "group g in t-0: records that the group has not read are deleted"
    ]


def test_a_quorum_of_fewer_than_three_voters_is_a_risk() -> None:
    assert lines(risks.of_voter_removal(4, remaining=3)) == []
    assert lines(risks.of_voter_removal(4, remaining=2)) == [
        "node 4: without it the quorum has 2 voter(s), and does not survive the loss of one"
    ]


def test_manual_interventions_warn_of_what_may_be_lost() -> None:
    found = [*risks.of_unclean_election(["t-0"]), *risks.of_abort([("t", 1)]), *risks.of_share_offset_reset("g")]
    assert lines(found) == [
        "t-0: after an unclean leader election, records may be lost",
        "t-1: a transaction is aborted here by hand; if its coordinator commits it, only these records are missing from it",
        "group g: records before the new start offsets are skipped, and later ones are delivered again",
    ]
