"""Remembers what has happened to a group: members that came and went, and offsets that jumped.

A single event may be somebody's deliberate act, such as a deployment or a reset, and only its repetition is a pattern. Events are
forgotten `MEMORY_MS` after the last of their kind. The values have a fixed size, however many there were.
"""

import zlib
from typing import NamedTuple

from tinykraft_cluster.values import REBALANCING_STATES, BlindSpot, Group

# This is twice the longest pause of a crash loop in Kubernetes, and twice the default of `max.poll.interval.ms`.
MEMORY_MS = 600_000
# Something that has happened this often is no coincidence, and no operator's doing.
REPEATS = 3


class Membership(NamedTuple):
    """A group's members.

    - `size`: their number, or None if the broker did not describe them.
    - `fingerprint`: changes with their ids. It covers the epoch or generation, which also shows a visit between two polls.
    - `seen_at_ms`: when the group last had a member, or None if that was not within `MEMORY_MS`.
    - `rebalancing_since_ms`: when the present rebalance was first seen, or None if there is none.
    - `has_generation`: whether the fingerprint covers a classic group's generation.
    - `has_unseen_topics`: whether the last members read a topic that this client does not see, or None if that is unknown.
    """

    size: int | None = None
    fingerprint: int = 0
    seen_at_ms: int | None = None
    rebalancing_since_ms: int | None = None
    has_generation: bool = False
    has_unseen_topics: bool | None = None

    def growth_since(self, before: "Membership") -> int | None:
        """Return by how many members the group has grown, which is 0 if some were replaced. Return None without a change."""
        if self.size is None or before.size is None or self.fingerprint == before.fingerprint:
            return None
        return self.size - before.size

    def following(self, before: "Membership", at_ms: int) -> "Membership":
        """Return one sample's membership with the times that the earlier samples have shown."""
        seen_at_ms = self.seen_at_ms if self.growth_since(before) is None else at_ms
        if seen_at_ms is None and is_remembered(before.seen_at_ms, at_ms):
            seen_at_ms = before.seen_at_ms
        is_same_rebalance = None not in (before.rebalancing_since_ms, self.rebalancing_since_ms)
        since_ms = before.rebalancing_since_ms if is_same_rebalance else self.rebalancing_since_ms
        has_unseen_topics = before.has_unseen_topics if self.has_unseen_topics is None else self.has_unseen_topics
        return self._replace(seen_at_ms=seen_at_ms, rebalancing_since_ms=since_ms, has_unseen_topics=has_unseen_topics)


class Churn(NamedTuple):
    """The members' coming and going while one record waits. `at_ms` is the time of the last change.

    Joins in a row are one phase, and so are departures. So stopping any number of consumers and starting them again is two.
    """

    at_ms: int
    phases: int
    is_joining: bool | None

    @property
    def restarts(self) -> int:
        return (self.phases + 1) // 2 if self.phases > 1 else 0


class Jumps(NamedTuple):
    """A series of jumps of a committed offset, either back or over deleted records.

    - `at_ms`, `gap_ms`: the time of the last jump, and the longest time between two.
    - `times`, `records`: their number, and their total length.
    - `furthest`: the highest offset from which one began.
    """

    at_ms: int
    times: int
    records: int
    furthest: int
    gap_ms: int = 0


def is_remembered(event_at_ms: int | None, at_ms: int) -> bool:
    return event_at_ms is not None and at_ms - event_at_ms <= MEMORY_MS


def membership_of(group: Group, at_ms: int) -> Membership:
    """Return what one snapshot shows about a group's members."""
    identity = repr((group.epoch, group.unseen_generation, sorted(member.member_id for member in group.members)))
    seen_at_ms = None if group.member_count == 0 else at_ms
    rebalancing_since_ms = at_ms if group.state in REBALANCING_STATES else None
    has_generation = group.unseen_generation is not None
    fingerprint = zlib.crc32(identity.encode())
    return Membership(
        group.member_count, fingerprint, seen_at_ms, rebalancing_since_ms, has_generation, _has_unseen_topics(group)
    )


def _has_unseen_topics(group: Group) -> bool | None:
    if group.missing_topics or group.blind_spot == BlindSpot.HIDDEN_TOPIC:
        return True
    return None if group.subscribed_topics is None else False


def with_change(churn: Churn | None, at_ms: int, growth: int) -> Churn:
    """Add a change of the members. `growth` is that of `Membership.growth_since`."""
    churn = churn or Churn(at_ms, 0, None)
    if growth == 0:  # One has left and one has joined, in an unknown order.
        return Churn(at_ms, churn.phases + 2, churn.is_joining)
    is_joining = growth > 0
    return Churn(at_ms, churn.phases + (is_joining != churn.is_joining), is_joining)


def with_jump(jumps: Jumps | None, at_ms: int, origin: int, records: int) -> Jumps:
    """Add a jump that began at the offset `origin`."""
    if jumps is None:
        return Jumps(at_ms, 1, records, origin)
    gap_ms = max(jumps.gap_ms, at_ms - jumps.at_ms)
    return Jumps(at_ms, jumps.times + 1, jumps.records + records, max(jumps.furthest, origin), gap_ms)
