"""How far the board's consumer groups have come, and waiting until they have caught up.

`tinykraft_cluster` reads the cluster; a broker that is starting or loading its groups is asked again here.
"""

import asyncio
from collections.abc import Sequence

from tinykraft_cluster.snapshots import NoResponse, take_snapshot
from tinykraft_cluster.values import Position

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.waiting import attempts

TIMEOUT_SECONDS = 10.0
# For each broker; a machine that has just started a whole board is slow.
REQUEST_TIMEOUT_SECONDS = 3.0
POLL_SECONDS = 0.1
# One snapshot may miss records that are sent while it is taken; the next one has them.
SNAPSHOTS_WITHOUT_LAG = 2


class BrokerSilent(CliError):
    """No broker answers, or one does not that knows some groups or how far their partitions reach."""


def group_positions(bootstrap_servers: str, *, with_seconds: bool = False) -> list[Position]:
    """Of all groups, sorted; partitions that are assigned but have no committed offset yet are included."""
    security = kafka_clients.security(bootstrap_servers)
    for _ in attempts(TIMEOUT_SECONDS, POLL_SECONDS):
        try:
            found = asyncio.run(
                take_snapshot(bootstrap_servers, REQUEST_TIMEOUT_SECONDS, with_seconds=with_seconds, security=security)
            )
        except NoResponse as error:
            raise BrokerSilent(f"no broker answers: {error}") from error
        if found.lag_is_known:
            return [position for group in found.groups.values() for position in group.positions]
    raise BrokerSilent("some groups or the ends of their partitions cannot be read now; try again in a moment")


def wait_for_groups(bootstrap_servers: str, group_ids: Sequence[str], timeout_seconds: float) -> list[str]:
    """Until all these groups are at lag 0 everywhere; what is still missing after `timeout_seconds`, in words.

    A broker that is just starting again is waited for as well; BrokerSilent when it does not come back.
    """
    without_lag, behind = 0, list[str]()
    failure: BrokerSilent | None = None
    for _ in attempts(timeout_seconds, POLL_SECONDS):
        try:
            behind, failure = what_is_behind(group_positions(bootstrap_servers), group_ids), None
        except BrokerSilent as error:
            failure = error
            continue
        without_lag = 0 if behind else without_lag + 1
        if without_lag == SNAPSHOTS_WITHOUT_LAG:
            break
    if failure is not None:
        raise failure
    return behind


def what_is_behind(positions: Sequence[Position], group_ids: Sequence[str]) -> list[str]:
    """In words: groups without a partition, and partitions with records that a group has not taken."""
    missing = [group_id for group_id in group_ids if not any(one.group == group_id for one in positions)]
    # A partition without a record has no committed offset, and needs none.
    behind = [one for one in positions if one.group in group_ids and (one.log_end if one.lag is None else one.lag)]
    return [f"group {group_id} has no partition" for group_id in missing] + [
        f"group {one.group} is behind on {one.topic}-{one.partition}: committed {one.committed}, log end {one.log_end}"
        for one in behind
    ]
