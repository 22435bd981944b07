"""The tables and sentences that `groups` prints for people."""

import math
from collections.abc import Iterable, Sequence

from tinykraft_cluster.monitor.polls import WatchedGroup, worst_first
from tinykraft_cluster.monitor.text import printable, shortened, table
from tinykraft_cluster.values import Position
from tinykraft_cluster.verdicts import Status
from tinykraft_cluster.wording import plain_text

COLUMNS = ("GROUP", "TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "SECONDS", "MEMBER", "HOST")
BARS = "▁▂▃▄▅▆▇█"
_STATUS_COLUMNS = ("GROUP", "STATUS", "MEMBERS", "IN/S", "OUT/S", "LAG", "RECENT LAG")
_PARTITION_COLUMNS = ("TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "MEMBER")


def positions_table(positions: Iterable[Position]) -> list[str]:
    """Return a row for each group and partition, as `kafka-consumer-groups --describe` does."""
    rows = []
    for row in positions:
        seconds = None if row.seconds_behind is None else round(row.seconds_behind, 1)
        rows.append((row.group, row.topic, row.partition, row.committed, row.log_end, row.lag, seconds, row.member, row.host))
    return table(COLUMNS, rows)


def status_table(groups: Iterable[WatchedGroup], name_width: int | None = None) -> list[str]:
    """Return a row for each group, beginning with those in trouble. Longer names than `name_width` are shortened."""
    rows = []
    for watched in worst_first(groups):
        group, progress = watched.group, watched.progress
        name = group.group_id if name_width is None else shortened(printable(group.group_id), name_width)
        rates = [None if rate is None else f"{rate:.1f}" for rate in (progress.produced_per_second, progress.consumed_per_second)]
        rows.append((name, _words(progress.status), group.member_count, *rates, progress.lag, sparkline(watched.lags)))
    return table(_STATUS_COLUMNS, rows)


def partitions_table(positions: Iterable[Position]) -> list[str]:
    """Return a row for each partition of one group."""
    rows = []
    for row in positions:
        member = row.member and f"…{row.member[-8:]}"  # The end of its id tells members apart, and fits into 80 columns.
        rows.append((row.topic, row.partition, row.committed, row.log_end, row.lag, member))
    return table(_PARTITION_COLUMNS, rows)


def explanations(groups: Iterable[WatchedGroup]) -> list[str]:
    """Return a sentence for each group whose status needs one, beginning with those in trouble."""
    return [explanation(watched) for watched in worst_first(groups) if _needs_explanation(watched)]


def _needs_explanation(watched: WatchedGroup) -> bool:
    progress = watched.progress
    return progress.is_in_trouble or progress.cause is not None or progress.status == Status.CATCHING_UP


def explanation(watched: WatchedGroup) -> str:
    """Return a line such as `group billing: stuck (blocked): for at least 40 s, …`. The cause has the name that alerts use."""
    group, progress = watched.group, watched.progress
    cause = f" ({progress.cause})" if progress.cause else ""
    return f"group {group.group_id}: {_words(progress.status)}{cause}: {plain_text(group, progress)}"


def _words(status: Status) -> str:
    return status.replace("_", " ")


def sparkline(lags: Sequence[int | None]) -> str:
    """Draw the lags as bars, scaled to the highest. Only a lag of zero gets the lowest bar, and an unknown one is a dot."""
    peak = max((lag for lag in lags if lag), default=1)
    return "".join("·" if lag is None else BARS[math.ceil(lag / peak * (len(BARS) - 1))] for lag in lags)
