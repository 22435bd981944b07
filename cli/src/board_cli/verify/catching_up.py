"""Waits for the consumer groups before `board verify` compares, and tells a stuck group from a log that keeps growing."""

from collections.abc import Callable, Sequence

from tinykraft_cluster.values import Position

from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.groups import BrokerSilent, group_positions, wait_for_groups, what_is_behind

WRITING_CONTINUES = (
    "writing continues, and only a quiet board can be compared: press Stop traffic in the console, "
    f"end `{PROGRAM} load` with Ctrl-C, or wait until nobody uses the board; then verify again"
)


def known_positions(layout: Layout) -> list[Position]:
    """Return the offsets of the board's groups, or none while a broker is silent. They serve only to explain a failure."""
    try:
        return [row for row in group_positions(layout.bootstrap_servers) if row.group in layout.awaited_groups]
    except BrokerSilent:
        return []


def has_grown(before: Sequence[Position], after: Sequence[Position]) -> bool:
    return any(old.log_end != new.log_end for old, new in _pairs(before, after))


def wait_until_caught_up(
    layout: Layout, before: Sequence[Position], timeout_seconds: float, show: Callable[[str], object]
) -> None:
    """Wait until the board's groups have no lag. At the timeout, raise CliError with what the offsets since `before` show."""
    lag_descriptions = wait_for_groups(layout.bootstrap_servers, layout.awaited_groups, timeout_seconds, show)
    if lag_descriptions:
        raise CliError(describe_failure(layout.awaited_groups, before, known_positions(layout), lag_descriptions))


def describe_failure(
    groups: Sequence[str], before: Sequence[Position], after: Sequence[Position], lag_descriptions: list[str]
) -> str:
    """Say why lag remains. While the log grows, only a group that has committed nothing during the wait is blamed."""
    if not has_grown(before, after):
        return "the groups do not reach the end: " + "; ".join(lag_descriptions)
    moving_groups = {new.group for old, new in _pairs(before, after) if old.committed != new.committed}
    stuck = what_is_behind(after, [group for group in groups if group not in moving_groups])
    return "\n    ".join([WRITING_CONTINUES, *stuck])


def _pairs(before: Sequence[Position], after: Sequence[Position]) -> list[tuple[Position, Position]]:
    """Pair each position with its earlier state, or with itself if it is new."""
    earlier = {(row.group, row.topic, row.partition): row for row in before}
    return [(earlier.get((row.group, row.topic, row.partition), row), row) for row in after]
