"""`board verify` names the cause of a lag that does not end."""

from board_cli.services import BUILT_IN_GROUPS
from board_cli.verify.catching_up import WRITING_CONTINUES, describe_failure
from tinykraft_cluster.values import Position


def positions(committed: int, end: int, **other_offsets: int) -> list[Position]:
    return [Position(group, "article-topic", 0, other_offsets.get(group, committed), end) for group in BUILT_IN_GROUPS]


def test_groups_that_follow_a_growing_log_are_not_blamed() -> None:
    assert describe_failure(BUILT_IN_GROUPS, positions(9, 10), positions(98, 100), ["behind"]) == WRITING_CONTINUES


def test_a_stopped_group_is_named_during_traffic() -> None:
    advice, stuck = describe_failure(BUILT_IN_GROUPS, positions(9, 10), positions(98, 100, popular=9), ["behind"]).splitlines()
    assert "Stop traffic" in advice
    assert "group popular is behind on article-topic-0" in stuck


def test_lag_on_a_quiet_log_is_not_put_down_to_writing() -> None:
    assert (
        describe_failure(BUILT_IN_GROUPS, positions(9, 10), positions(9, 10), ["behind"])
        == "the groups do not reach the end: behind"
    )
