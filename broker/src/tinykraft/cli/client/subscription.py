"""The console consumer's sources of records: a single partition, or the partitions that a consumer group assigns."""

import time
from collections.abc import Callable, Iterator, Mapping
from typing import Protocol

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.consumer_membership import ConsumerMember
from tinykraft.cli.client.fetcher import UNAVAILABLE_S, Consumed, Fetcher
from tinykraft.cli.client.membership import Member, MemberSettings, Rejoin
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.retrying import PAUSE_S
from tinykraft.cli.failures import Unavailable


class Source(Protocol):
    """The interface of a source of records for the console consumer."""

    def poll(self, max_wait_ms: int) -> Iterator[Consumed]:
        """Yield the records that arrive within the wait, if any."""

    def close(self) -> None:
        """Commit the offsets and leave the group, if there is one."""


class OnePartition:
    """Reads one partition without a group, from `offset`, or by auto.offset.reset if that is None."""

    def __init__(self, fetcher: Fetcher, partition: TopicPartition, offset: int | None) -> None:
        self._fetcher = fetcher
        fetcher.assign({partition: offset})

    def poll(self, max_wait_ms: int) -> Iterator[Consumed]:
        return self._fetcher.poll(max_wait_ms)

    def close(self) -> None:
        """There is nothing to commit."""


class GroupSubscription:
    """Reads the partitions that a consumer group assigns to this member, and follows rebalances.

    `topics` returns the topics to subscribe to; they and their partition counts are refreshed every `metadata_max_age_ms`.
    Offsets are committed every `commit_interval_ms`, before each rebalance and on close; None turns that off.
    """

    def __init__(
        self,
        cluster: Cluster,
        group: str,
        settings: MemberSettings,
        fetcher: Fetcher,
        topics: Callable[[], set[str]],
        *,
        commit_interval_ms: int | None,
        metadata_max_age_ms: int,
    ) -> None:
        self._cluster, self._fetcher, self._topics = cluster, fetcher, topics
        self._commit_interval_s = None if commit_interval_ms is None else commit_interval_ms / 1000
        self._metadata_max_age_s = metadata_max_age_ms / 1000
        is_classic = settings.group_protocol == "classic"
        self._member = (
            Member(cluster, group, settings, self._count_partitions) if is_classic else ConsumerMember(cluster, group, settings)
        )
        self._assigned = False
        self._wanted: set[str] = set()  # The topics subscribed to at the last join.
        self._counts: Mapping[str, int] = {}  # Partitions per topic. The group's leader rejoins when they change.
        self._committed: dict[TopicPartition, int] = {}
        self._commit_at = self._refresh_at = 0.0
        self._unavailable_since: float | None = None

    def poll(self, max_wait_ms: int) -> Iterator[Consumed]:
        try:
            if not self._assigned:
                self._join()
            self._run_due_tasks()
            self._unavailable_since = None
            for consumed in self._fetcher.poll(max_wait_ms):
                yield consumed
                self._member.beat()
        except Rejoin:  # The group is rebalancing. The next poll joins again.
            self._revoke()
        except Unavailable:
            # Tolerate a broker restart: the next poll continues where this one ended.
            now = time.monotonic()
            self._unavailable_since = self._unavailable_since or now
            if now - self._unavailable_since > UNAVAILABLE_S:
                raise
            time.sleep(PAUSE_S)

    def close(self) -> None:
        if self._assigned:
            self._revoke()
        self._member.leave()

    def _join(self) -> None:
        self._wanted = self._topics()
        assigned = self._member.join(self._wanted)
        committed = self._member.committed()
        # Partitions that this member `kept` through the rebalance go on from its own position, the others from the commit.
        positions = committed | {key: offset for key, offset in self._fetcher.positions.items() if key in self._member.kept}
        self._fetcher.assign({partition: positions.get(partition) for partition in assigned})
        self._committed = {partition: committed[partition] for partition in assigned if partition in committed}
        self._assigned = True
        now = time.monotonic()
        self._commit_at = now + (self._commit_interval_s or 0)
        self._refresh_at = now + self._metadata_max_age_s

    def _run_due_tasks(self) -> None:
        self._member.beat()
        now = time.monotonic()
        if self._commit_interval_s is not None and now >= self._commit_at:
            self._commit_at = now + self._commit_interval_s
            self._commit()
        if now >= self._refresh_at:
            self._refresh_at = now + self._metadata_max_age_s
            wanted = self._topics()
            counts = self._counts
            if wanted != self._wanted or (self._member.leads and self._count_partitions(set(counts)) != counts):
                raise Rejoin

    def _commit(self) -> None:
        positions = dict(self._fetcher.positions)
        if positions != self._committed:
            self._member.commit(positions)
            self._committed = positions

    def _revoke(self) -> None:
        """Commit and give up the partitions. If it is too late to commit, their next owner reads the same records again."""
        self._assigned = False
        if self._commit_interval_s is not None and self._member.joined:
            try:
                self._commit()
            except Rejoin:
                return

    def _count_partitions(self, topics: set[str]) -> Mapping[str, int]:
        found = self._cluster.metadata(sorted(topics)).topics if topics else []
        self._counts = {topic.name or "": len(topic.partitions) for topic in found}
        return self._counts
