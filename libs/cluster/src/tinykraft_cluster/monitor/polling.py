"""Polls a cluster's consumer groups every few seconds, and assesses each with what the earlier polls have shown."""

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator, Mapping

from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity

from tinykraft_cluster.monitor.polls import Poll, WatchedGroup
from tinykraft_cluster.monitor.selection import ALL_GROUPS, GroupFilter
from tinykraft_cluster.progress import assess
from tinykraft_cluster.samples import Sample, sample_of, with_evidence
from tinykraft_cluster.snapshots import NoResponse, Watch
from tinykraft_cluster.values import Cluster

TIMEOUT_SECONDS = 3.0  # For each query to a broker.
POLLS_KEPT = 18  # More than a window of rates, and few enough that their chart fits into 80 columns.

Polls = AsyncGenerator[Poll, None]


async def poll_groups(
    bootstrap_servers: str,
    security: ClientSecurity = PLAINTEXT,
    group_filter: GroupFilter = ALL_GROUPS,
    *,
    commit_seconds: Mapping[str, float] | None = None,
    timeout_seconds: float = TIMEOUT_SECONDS,
) -> Polls:
    """Yield the groups that the filter accepts, until the caller stops. An outage of the brokers does not end it.

    `commit_seconds` has the commit intervals that are known, by group id. The others are learned.
    """
    samples: deque[Sample] = deque(maxlen=POLLS_KEPT)
    recent_lags: deque[dict[str, int | None]] = deque(maxlen=POLLS_KEPT)
    async with Watch(bootstrap_servers, timeout_seconds, security=security) as watch:
        while True:
            try:
                cluster, error = await watch.snapshot(), ""
            except NoResponse as no_response:
                cluster, error = Cluster(), f"no broker answers: {no_response}"
            all_groups = {**cluster.groups, **cluster.share_groups}
            chosen = {name: all_groups[name] for name in sorted(all_groups) if group_filter.accepts(name)}
            sample = sample_of(cluster, int(time.monotonic() * 1000), chosen.values())
            _append(samples, sample, commit_seconds)
            progress = {name: assess(group, samples) for name, group in chosen.items()}
            recent_lags.append({name: progress[name].lag for name in chosen})
            yield Poll(
                [WatchedGroup(chosen[name], progress[name], tuple(lags.get(name) for lags in recent_lags)) for name in chosen],
                cluster.groups_complete,
                error,
                group_filter.relevant(cluster.denied),
                cluster.failures,
                cluster.cluster_id,
                filtered_out=tuple(name for name in all_groups if name not in chosen),
            )
            await asyncio.sleep(watch.pause_seconds())


def _append(samples: deque[Sample], sample: Sample, commit_seconds: Mapping[str, float] | None) -> None:
    """Add a sample with the evidence so far. The earlier ones keep only their log ends, which the rates need."""
    previous = samples[-1] if samples else None
    if previous is not None:
        samples[-1] = Sample(previous.at_ms, previous.ends, groups={})
    samples.append(with_evidence(sample, previous, commit_seconds))
