"""Tracks the brokers fenced less than a session timeout ago, which Metadata still lists for producers (docs/adr/0010).

The controller fences a broker that it considers dead. librdkafka caches a group's coordinator for `send_offsets_to_transaction`.
It looks for another one when it cannot connect, but waits forever if that broker disappears from the metadata first. Kafka lists
a dead broker until its session expires, which gives the client time; this cluster fences a dead broker within milliseconds, so it
has to list it for longer.
"""

from tinykraft.clock.port import Clock
from tinykraft.metadata.image import MetadataImage


class LatelyFenced:
    """The set of recently fenced broker ids. Call `follow` for each change of the metadata."""

    def __init__(self, clock: Clock, session_timeout_ms: int) -> None:
        self._clock = clock
        self._session_timeout_ms = session_timeout_ms
        self._until_ms: dict[int, int] = {}

    def follow(self, before: MetadataImage, after: MetadataImage) -> None:
        if after.brokers is before.brokers:  # images are immutable, and share their unchanged parts
            return
        self._until_ms = {node_id: until_ms for node_id, until_ms in self._until_ms.items() if node_id in after.brokers}
        for node_id, known in after.brokers.items():
            if known.fenced and node_id in before.brokers and not before.brokers[node_id].fenced:
                self._until_ms[node_id] = self._clock.monotonic_ms() + self._session_timeout_ms

    def __contains__(self, node_id: int) -> bool:
        return node_id in self._until_ms and self._clock.monotonic_ms() < self._until_ms[node_id]
