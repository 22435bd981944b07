"""Polls the consumer groups once a second, and keeps their recent offsets, for `./board groups --watch` and `--json`."""

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator
from dataclasses import dataclass

from tinykraft_cluster.progress import Progress, assess
from tinykraft_cluster.samples import Sample, sample_of, with_evidence
from tinykraft_cluster.snapshots import NoResponse, Watch
from tinykraft_cluster.values import Cluster, Denial, Group, total_lag
from tinykraft_wire.client.security import ClientSecurity

from board_cli.clients.groups import REQUEST_TIMEOUT_SECONDS
from board_cli.deployment import kafka_clients
from board_cli.services import GROUPS

INTERVAL_SECONDS = 1.0
OWN_COMMIT_SECONDS = 2.0  # How often the board's own consumers commit by default.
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
    denied: tuple[Denial, ...] = ()


async def poll_groups(bootstrap_servers: str, security: ClientSecurity | None = None) -> AsyncGenerator[Poll, None]:
    """Yield the groups, sorted by id, until the caller stops. An outage of the brokers does not end it.

    Without `security`, the cluster is that of the board, whose credentials and commit interval are known.
    """
    samples: deque[Sample] = deque(maxlen=POLLS_KEPT)
    recent_lags: deque[dict[str, int | None]] = deque(maxlen=POLLS_KEPT)
    commit_seconds = dict.fromkeys(GROUPS, OWN_COMMIT_SECONDS) if security is None else {}
    security = security or kafka_clients.security(bootstrap_servers)
    async with Watch(bootstrap_servers, REQUEST_TIMEOUT_SECONDS, security=security) as watch:
        while True:
            try:
                cluster, error = await watch.snapshot(), ""
            except NoResponse as no_response:
                cluster, error = Cluster(), f"no broker answers: {no_response}"
            all_groups = {**cluster.groups, **cluster.share_groups}
            sample = sample_of(cluster, int(time.monotonic() * 1000), all_groups.values())
            samples.append(with_evidence(sample, samples[-1] if samples else None, commit_seconds))
            recent_lags.append({name: total_lag(group.positions) for name, group in all_groups.items()})
            groups = [
                WatchedGroup(group, assess(group, samples), tuple(lags.get(name) for lags in recent_lags))
                for name, group in sorted(all_groups.items())
            ]
            yield Poll(groups, cluster.groups_complete, error, cluster.denied)
            await asyncio.sleep(INTERVAL_SECONDS)
