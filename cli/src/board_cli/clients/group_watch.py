"""Polls the consumer groups once a second, and keeps their recent offsets, for `./board groups --watch` and `--json`."""

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator
from dataclasses import dataclass

from tinykraft_cluster.progress import Progress, assess
from tinykraft_cluster.samples import Sample, sample_of
from tinykraft_cluster.snapshots import NoResponse, Watch
from tinykraft_cluster.values import Cluster, Group, total_lag

from board_cli.clients.groups import REQUEST_TIMEOUT_SECONDS
from board_cli.deployment import kafka_clients

INTERVAL_SECONDS = 1.0
POLLS_KEPT = 18  # More than a window of rates, and few enough that their chart fits into 80 columns.


@dataclass(frozen=True)
class WatchedGroup:
    """A group with its progress. `lags` has its total lag at each recent poll, with None where that was unknown."""

    group: Group
    progress: Progress
    lags: tuple[int | None, ...]


@dataclass(frozen=True)
class Poll:
    """The result of one poll. `error` says why no broker responded, and `is_complete` whether every coordinator did."""

    groups: list[WatchedGroup]
    is_complete: bool
    error: str = ""


async def poll_groups(bootstrap_servers: str) -> AsyncGenerator[Poll, None]:
    """Yield the groups, sorted by id, until the caller stops. An outage of the brokers does not end it."""
    samples: deque[Sample] = deque(maxlen=POLLS_KEPT)
    recent_lags: deque[dict[str, int | None]] = deque(maxlen=POLLS_KEPT)
    security = kafka_clients.security(bootstrap_servers)
    async with Watch(bootstrap_servers, REQUEST_TIMEOUT_SECONDS, security=security) as watch:
        while True:
            try:
                cluster, error = await watch.snapshot(), ""
            except NoResponse as no_response:
                cluster, error = Cluster(), f"no broker answers: {no_response}"
            samples.append(sample_of(cluster, int(time.monotonic() * 1000), cluster.groups.values()))
            recent_lags.append({name: total_lag(group.positions) for name, group in cluster.groups.items()})
            groups = [
                WatchedGroup(group, assess(group, samples), tuple(lags.get(name) for lags in recent_lags))
                for name, group in sorted(cluster.groups.items())
            ]
            yield Poll(groups, cluster.groups_complete, error)
            await asyncio.sleep(INTERVAL_SECONDS)
