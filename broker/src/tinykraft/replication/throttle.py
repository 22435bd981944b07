"""Limits the bytes per second of replicas that are catching up (KIP-73). A broker has one throttle as leader, one as follower.

A throttle is a token bucket that can go into debt, because a batch cannot be split. Each transfer gets a *ticket*: the total of
all bytes transferred up to and including it. The ticket is *paid* when the rate has allowed that total, and the other broker's
next transfer waits until then. So brokers take turns, and none starves.

Replicas that are in sync never wait, but their bytes use up the rate too. Kafka's ``ReplicationQuotaManager`` instead averages
over 11 seconds, which lets a move begin with a burst (docs/adr/0088). `fetcher` and `server.fetching` apply the throttles.
"""

import math
from collections.abc import Container, Sequence

from tinykraft.clock.port import Clock

UNLIMITED = 2**63 - 1
# One transfer has the bytes that the rate allows in this time, or one batch. An idle bucket holds no more credit than that.
TRANSFER_MS = 100
# Within `IDLE_AFTER_MS` of a transfer the bucket holds up to `SAVED_MS` of credit, to make up for a broker that was briefly busy.
IDLE_AFTER_MS, SAVED_MS = 1_000, 500
# In-sync replicas use at most this share of the rate, so that the others always advance. Their debt is capped at 2 s of the rate.
IN_SYNC_SHARE, IN_SYNC_DEBT_MS = 0.9, 2_000
# A wait is computed again after this long, since the rate may have changed.
WAIT_MAX_MS = 500
# A throttled follower that has reached the leader's end is exempt for this long, in which it can join the ISR.
JOIN_MS = 1_000


class Throttle:
    """One rate, shared by the transfers to or from all other brokers. Callers skip it unless `is_on`."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.is_on = False
        self._bytes_per_ms = 0.0
        # The last ticket, and the total that the rate has allowed until `_updated_ms`.
        self._transferred = 0
        self._allowed = 0.0
        self._updated_ms = self._idle_from_ms = 0
        self._in_sync_debt = 0.0
        # The last ticket of each other broker.
        self._tickets: dict[int, int] = {}

    def configure(self, bytes_per_second: int) -> None:
        """Set the rate, which also applies to existing debts. `UNLIMITED` turns the throttle off, and cancels all debts."""
        self._refill()
        self.is_on = bytes_per_second != UNLIMITED
        self._bytes_per_ms = max(bytes_per_second, 1) / 1000 if self.is_on else 0.0
        if not self.is_on:
            self._allowed, self._in_sync_debt = self._transferred, 0.0
            self._tickets.clear()

    def _refill(self) -> None:
        now_ms = self.clock.monotonic_ms()
        earned, self._updated_ms = (now_ms - self._updated_ms) * self._bytes_per_ms, now_ms
        repaid = min(self._in_sync_debt, earned * IN_SYNC_SHARE)
        self._in_sync_debt -= repaid
        saved_ms = SAVED_MS if now_ms < self._idle_from_ms else TRANSFER_MS
        self._allowed = min(self._allowed + earned - repaid, self._transferred + saved_ms * self._bytes_per_ms)

    def allowance(self, broker_id: int) -> int:
        """Return the size of a transfer that may begin now, or 0 if this broker must wait. A first batch may exceed it."""
        return 0 if self.wait_ms(broker_id) else math.ceil(TRANSFER_MS * self._bytes_per_ms)

    def wait_ms(self, broker_id: int) -> int:
        """Return the time until the broker's next transfer, at most `WAIT_MAX_MS`."""
        return self.until_paid_ms(self._tickets.get(broker_id, 0))

    def until_paid_ms(self, ticket: int) -> int:
        """Return the time until a ticket is paid, at most `WAIT_MAX_MS`; 0 if it is."""
        self._refill()
        owed = ticket - self._allowed
        if owed <= 0:
            return 0
        # The rate must cover this ticket and the in-sync debt, but the ticket always gets at least the remaining share of it.
        needed = min(owed + self._in_sync_debt, owed / (1 - IN_SYNC_SHARE))
        return min(math.ceil(needed / self._bytes_per_ms), WAIT_MAX_MS)

    def record(self, broker_id: int, size: int) -> int:
        """Count a throttled transfer, and return its ticket."""
        self._refill()
        self._transferred += size
        self._idle_from_ms = self._updated_ms + IDLE_AFTER_MS
        self._tickets[broker_id] = self._transferred
        return self._transferred

    def record_in_sync(self, size: int) -> None:
        """Count the bytes of a replica that is configured as throttled, but did not have to wait because it is in sync."""
        self._refill()
        if self._in_sync_debt < IN_SYNC_DEBT_MS * self._bytes_per_ms:
            self._in_sync_debt += size


def listed_partitions(entries: Sequence[str], node_id: int) -> Container[int]:
    """Return the partitions that a valid `….replication.throttled.replicas` names for a broker."""
    if "*" in entries:
        return range(2**31)  # Contains every partition index.
    pairs = (entry.split(":") for entry in entries)
    return {int(partition) for partition, broker in pairs if int(broker) == node_id}
