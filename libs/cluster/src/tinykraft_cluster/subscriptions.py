"""Remembers how a group came to leave a topic.

Kafka shows the same after a deliberate change and after the death of the topic's last consumer: offsets, but no subscription.
Only the number of members before and after tells them apart.
"""

from typing import NamedTuple

from tinykraft_cluster.readings import GRACE_MS, Reading


class Subscription(NamedTuple):
    """A group's subscription to the topic of one partition.

    - `members`, `members_at_ms`: the group's size while it subscribed, or None if that was not seen, and when it had that size.
    - `ended_at_ms`, `end_offset`: when no member was first seen to subscribe, and the log's end at that time.
    - `has_lost_member`: the subscription ended because a member left, and none replaced it within `GRACE_MS`.
    """

    members: int | None = None
    members_at_ms: int = 0
    ended_at_ms: int | None = None
    end_offset: int = 0
    has_lost_member: bool = False

    def following(self, at_ms: int, reading: Reading, member_count: int | None) -> "Subscription":
        """Return the subscription after one more reading."""
        if not member_count or reading.is_subscribed is None:
            return self
        if not reading.is_subscribed:
            return self._ended(at_ms, reading.end, member_count)
        if reading.is_rebalancing:  # The subscription may be that of a member which has already left.
            return self
        # Members stop one after another in a deployment, so the size from before that is kept for a while.
        is_shrinking = member_count < (self.members or 0) and at_ms - self.members_at_ms <= GRACE_MS
        return Subscription(self.members, self.members_at_ms) if is_shrinking else Subscription(member_count, at_ms)

    def _ended(self, at_ms: int, end_offset: int, member_count: int) -> "Subscription":
        has_lost_member = member_count < (self.members or 0)
        if self.ended_at_ms is None:
            return self._replace(ended_at_ms=at_ms, end_offset=end_offset, has_lost_member=has_lost_member)
        # A member that joins much later replaces nobody, and one that leaves much later has not read this topic.
        return self._replace(has_lost_member=has_lost_member) if at_ms - self.ended_at_ms <= GRACE_MS else self
