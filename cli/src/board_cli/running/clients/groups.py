"""Reads the offsets and the lag of the board's consumer groups, and waits until they have caught up."""

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from tinykraft_cluster.snapshots import NoResponse, take_snapshot
from tinykraft_cluster.values import Cluster, Position

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.services import TOPICS
from board_cli.waiting import StallTimeout, attempts

TIMEOUT_SECONDS = 10.0
REQUEST_TIMEOUT_SECONDS = 3.0  # For each broker. It is generous, because a machine that has just started all services is slow.
POLL_SECONDS = 0.1
# How many snapshots in a row must show no lag: one alone may miss records that are sent while it is taken.
SNAPSHOTS_WITHOUT_LAG = 2
# A snapshot takes CPU time from the brokers and the consumers, so the pause is longer while a group is far behind.
LARGE_LAG, LARGE_LAG_PAUSE_SECONDS = 200, 0.4


class BrokerSilent(CliError):
    """The lag is unknown: no broker responds, or a group's coordinator or the leader of one of its partitions does not."""


def cluster_snapshot(servers: str, timeout_seconds: float = REQUEST_TIMEOUT_SECONDS, *, with_seconds: bool = False) -> Cluster:
    """Take a snapshot of the cluster with the board's credentials. Raises NoResponse if no broker responds."""
    security = kafka_clients.security(servers)
    return asyncio.run(take_snapshot(servers, timeout_seconds, with_seconds=with_seconds, security=security))


def group_positions(bootstrap_servers: str, *, with_seconds: bool = False, with_share_groups: bool = False) -> list[Position]:
    """Return each group's offsets and lag per assigned or committed partition. `with_seconds` adds the lag in time."""
    for _ in attempts(TIMEOUT_SECONDS, POLL_SECONDS):
        try:
            snapshot = cluster_snapshot(bootstrap_servers, with_seconds=with_seconds)
        except NoResponse as error:
            raise BrokerSilent(f"no broker answers: {error}") from error
        # A user's topic with one replica has no leader while that broker is down. This must not hide the lag of all others.
        needed = {key: state for key, state in snapshot.partitions.items() if state.leader is not None or state.topic in TOPICS}
        if replace(snapshot, partitions=needed).lag_is_known:  # Otherwise retry, and raise BrokerSilent at the timeout.
            groups = {**snapshot.groups, **snapshot.share_groups} if with_share_groups else snapshot.groups
            return [position for group in groups.values() for position in group.positions]
    raise BrokerSilent("some groups or the ends of their partitions cannot be read now; try again in a moment")


def wait_for_groups(
    bootstrap_servers: str, group_ids: Sequence[str], timeout_seconds: float, show: Callable[[str], object] = lambda text: None
) -> list[str]:
    """Wait until these groups have no lag. Return descriptions of the lag that remains once it has not fallen for the timeout.

    `show` gets a line that names the lagging groups. Raises BrokerSilent if a broker is still unavailable at the timeout.
    """
    clean_snapshots, lag_descriptions = 0, list[str]()
    failure: BrokerSilent | None = None
    timeout = StallTimeout(timeout_seconds)
    for _ in timeout.attempts(POLL_SECONDS):
        try:
            positions, failure = group_positions(bootstrap_servers), None
        except BrokerSilent as error:
            failure = error
            continue
        lag_descriptions, lags = what_is_behind(positions, group_ids), _lags(positions, group_ids)
        missing = [group_id for group_id in group_ids if group_id not in lags]
        timeout.note(len(missing), sum(lags.values()))  # A group that joins brings its lag along, and yet that is progress.
        if lag_descriptions:
            behind = [f"{group_id} (lag {lag})" for group_id, lag in lags.items() if lag]
            show(f"waiting for the groups: {', '.join(missing + behind)}")
        clean_snapshots = 0 if lag_descriptions else clean_snapshots + 1
        if clean_snapshots == SNAPSHOTS_WITHOUT_LAG:
            break
        if any(lag > LARGE_LAG for lag in lags.values()):
            time.sleep(LARGE_LAG_PAUSE_SECONDS)
    if failure is not None:
        raise failure
    return lag_descriptions


def group_lags(bootstrap_servers: str) -> dict[str, int]:
    """Return the total lag of each group that reads a topic of the board. Raises BrokerSilent."""
    positions = [position for position in group_positions(bootstrap_servers) if position.topic in TOPICS]
    return _lags(positions, [position.group for position in positions])


def _lags(positions: Sequence[Position], group_ids: Sequence[str]) -> dict[str, int]:
    """Return the total lag of each of these groups that has a partition."""
    lags: dict[str, int] = {}
    for row in positions:
        if row.group in group_ids:
            lags[row.group] = lags.get(row.group, 0) + _unread(row)
    return lags


def _unread(row: Position) -> int:
    # `lag` is None without a committed offset. The group is then behind only if the partition has records.
    return (row.log_end or 0) if row.lag is None else row.lag


def what_is_behind(positions: Sequence[Position], group_ids: Sequence[str]) -> list[str]:
    """Describe the groups that have no partition, and the partitions with unread records."""
    missing = [group_id for group_id in group_ids if not any(position.group == group_id for position in positions)]
    behind = [row for row in positions if row.group in group_ids and _unread(row)]
    return [f"group {group_id} has no partition" for group_id in missing] + [
        f"group {row.group} is behind on {row.topic}-{row.partition}: committed {row.committed}, log end {row.log_end}"
        for row in behind
    ]
