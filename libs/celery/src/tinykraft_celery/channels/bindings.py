"""Stores the bindings of durable queues to exchanges in one compacted topic, so that every sender knows them.

A key is the JSON list [exchange, queue, binding key], and its value is the exchange's type. A lookup reads the topic to its end,
so `add` takes effect in all processes at once. If ACLs deny the topic, bindings stay in their own process, with a warning.
"""

import json
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from tinykraft_wire.record.records import Record

from tinykraft_celery.errors import Refused, Unavailable
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.kafka.reader import Table
from tinykraft_celery.link import time_left
from tinykraft_celery.loop import log
from tinykraft_celery.topics import bindings_topic

# Compaction removes a tombstone after a day, so a cache that is older than this is rebuilt from the whole topic.
CACHE_AGE_MAX_S = 3600


class Binding(NamedTuple):
    """The binding of a queue to an exchange. `kind` is the type of the exchange: direct, topic or fanout."""

    exchange: str
    queue: str
    key: str
    kind: str

    @property
    def record_key(self) -> bytes:
        return json.dumps(self[:3]).encode()  # All fields but `kind`.


def _parse(record: Record) -> Binding | None:
    """Return the record's binding, or None for a record that the transport did not write."""
    try:
        exchange, queue, key = map(str, json.loads(record.key or b""))
        return Binding(exchange, queue, key, (record.value or b"").decode())
    except (ValueError, TypeError, RecursionError):
        return None


class Bindings:
    """The bindings of all durable queues. It is thread-safe, and each method raises Unavailable after `send_timeout`."""

    def __init__(self, producer: Producer) -> None:
        self._producer, self._cluster = producer, producer.cluster
        self._table = Table(self._cluster, bindings_topic(self._cluster.options), _parse)
        self._read_lock = threading.Lock()
        self._read_at = 0.0
        self._not_stored: set[Binding] = set()  # Bindings that only this process knows.
        self._has_warned = False
        # Whether the last lookup could not see other processes' bindings, because ACLs deny the topic or the option is off.
        self.is_blind = False

    def of_exchange(self, exchange: str) -> list[Binding]:
        found = list(self._not_stored)
        try:
            found += self._stored()
            self.is_blind = not self._cluster.options.bindings
        except Refused as error:
            self.is_blind = True
            self._warn(error)
        return [binding for binding in found if binding.exchange == exchange]

    def add(self, binding: Binding) -> None:
        try:
            if self._cluster.options.bindings:
                if binding not in self._stored():
                    self._producer.send(self._table.topic, [Outgoing(binding.record_key, binding.kind.encode())])
                self._not_stored.discard(binding)
                return
        except Refused as error:
            # No warning for Celery's default binding to an exchange of the queue's own name, which Celery bypasses when sending.
            if not binding.exchange == binding.queue == binding.key:
                self._warn(error)
        self._not_stored.add(binding)

    def remove(self, is_meant: Callable[[Binding], bool]) -> None:
        """Delete the bindings that match the predicate. Raises Refused if one is stored and ACLs deny writing."""
        self._not_stored.difference_update([binding for binding in list(self._not_stored) if is_meant(binding)])
        try:
            stored = self._stored()
        except Refused as error:
            self._warn(error)
        else:
            self._producer.send(self._table.topic, [Outgoing(binding.record_key) for binding in stored if is_meant(binding)])

    def _stored(self) -> list[Binding]:
        return self._cluster.persist(self._read) if self._cluster.options.bindings else []  # `persist` retries.

    def _read(self) -> list[Binding]:
        if not self._read_lock.acquire(timeout=max(0, time_left())):
            raise Unavailable(f"topic {self._table.topic.name}: no response in time")
        try:
            if time.time() > self._read_at + CACHE_AGE_MAX_S:
                self._table.rewind()
            self._table.read()
            while not self._table.at_end:
                self._table.read()
            self._read_at = time.time()
            return [binding for binding in self._table.rows.values() if binding]
        finally:
            self._read_lock.release()

    def _warn(self, error: Refused) -> None:
        if not self._has_warned:
            self._has_warned = True
            log.warning("Bindings are not shared, so an exchange reaches only the queues that its sender declares: %s", error)
