"""A transactional producer for tests of readers. Its commit and abort return only once the markers are in the log."""

import secrets
from contextlib import closing

from confluent_kafka import Consumer, Producer, TopicPartition
from waiting import TIMEOUT_SECONDS, wait_until

# No transaction of a test times out.
TRANSACTION_TIMEOUT_MS = 600_000


class Transacting:
    """The producer. Nobody else may write to its partitions while a transaction ends."""

    def __init__(self, bootstrap_servers: str) -> None:
        self.transactional_id = f"writer-{secrets.token_hex(4)}"
        self._bootstrap_servers = bootstrap_servers
        settings = {"transactional.id": self.transactional_id, "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS}
        self._producer = Producer({"bootstrap.servers": bootstrap_servers, "linger.ms": 0, "retry.backoff.ms": 10, **settings})
        # Otherwise the client looks for its coordinator before it knows a broker, and waits half a second.
        self._producer.list_topics(timeout=TIMEOUT_SECONDS)
        self._producer.init_transactions(TIMEOUT_SECONDS)
        self._written: set[tuple[str, int]] = set()

    def write(self, topic: str, *values: bytes, partition: int = 0, key: str | None = None) -> "Transacting":
        """In the open transaction, or in a new one."""
        if not self._written:
            self._producer.begin_transaction()
        self._written.add((topic, partition))
        for value in values:
            self._producer.produce(topic, value, key, partition)
        assert self._producer.flush(TIMEOUT_SECONDS) == 0, f"{topic} did not take the records"
        return self

    def commit(self) -> "Transacting":
        return self._end(committed=True)

    def abort(self) -> "Transacting":
        return self._end(committed=False)

    def _end(self, *, committed: bool) -> "Transacting":
        settings = {"bootstrap.servers": self._bootstrap_servers, "group.id": "ends", "isolation.level": "read_uncommitted"}
        with closing(Consumer(settings)) as consumer:

            def ends() -> list[int]:
                return [
                    consumer.get_watermark_offsets(TopicPartition(*partition), TIMEOUT_SECONDS)[1]
                    for partition in sorted(self._written)
                ]

            after_markers = [end + 1 for end in ends()]
            (self._producer.commit_transaction if committed else self._producer.abort_transaction)(TIMEOUT_SECONDS)
            wait_until(lambda: ends() == after_markers, "the markers")
        self._written.clear()
        return self
