"""What one sample shows about a group in one partition, and the times by which a series of such readings is measured."""

from typing import NamedTuple

# Rates are averages over at least this time. It holds two commits of a consumer with Kafka's default `auto.commit.interval.ms`.
WINDOW_MS = 10_000
# A consumer with Kafka's default settings commits a record within this time after it has read it.
COMMIT_SECONDS = 6.0
GAP_MS = 15_000  # If two samples are further apart, the time of a commit between them is unknown.
# At default settings, Kafka ends an interruption by itself within this time: it aborts a transaction after a minute, and
# removes a dead member after 45 seconds.
GRACE_MS = 65_000
NO_OWNER = 0
MARKER_OFFSETS = 1  # A consumer need not commit past a transaction's marker, so the deletion of one offset shows no loss.


class Reading(NamedTuple):
    """A group's offsets in a partition.

    - `unread`: the lag without the deleted records. Before the first commit, it is the whole log.
    - `owner`: a number that changes when another member takes the partition.
    - `is_held`: the group has read up to an open transaction.
    - `age_ms`: the age of the first unread record, or None if it is unknown.
    - `is_subscribed`: whether a member subscribes to the topic, or None if that is unknown.
    """

    committed: int | None
    end: int
    unread: int
    owner: int = NO_OWNER
    start: int = 0
    is_held: bool = False
    age_ms: int | None = None
    is_subscribed: bool | None = None
    is_rebalancing: bool = False

    @property
    def is_past_end(self) -> bool:
        return self.committed is not None and self.committed > self.end
