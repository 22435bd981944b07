"""Queues that last only while their process listens: remote control, its replies, events, and results of `rpc://`.

An exchange is a topic, and the routing key is the record's key. Each process reads the topic from the moment of its first
binding, without a group, and keeps what its bindings match. These queues belong to the process, since Celery declares one on
one connection and reads it on another.
"""

import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from tinykraft_celery.cluster import Cluster
from tinykraft_celery.loop import Loop
from tinykraft_celery.reader import Reader
from tinykraft_celery.topics import exchange_topic

# Beyond these, the oldest message of a queue is dropped, and the oldest queue that nobody consumes.
MESSAGES_MAX = 10_000
QUEUES_MAX = 1000
WAIT_S = 20.0
STOP_TIMEOUT_S = 1.0


@dataclass
class Mailbox:
    """One such queue."""

    # (exchange, binding key) -> whether a routing key matches.
    bindings: dict[tuple[str, str], Callable[[str], bool]] = field(default_factory=dict)
    messages: deque[bytes] = field(default_factory=lambda: deque(maxlen=MESSAGES_MAX))
    # Set while it is consumed.
    on_ready: Callable[[], None] | None = None

    def put(self, value: bytes) -> None:
        self.messages.append(value)
        if on_ready := self.on_ready:
            on_ready()

    def take(self) -> bytes | None:
        try:
            return self.messages.popleft()
        except IndexError:
            return None


class Broadcasts:
    """For any number of threads of one process."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._mutex = threading.RLock()
        self.mailboxes: dict[str, Mailbox] = {}
        self._listeners: dict[str, tuple[Reader, Loop]] = {}

    def declare(self, queue: str) -> Mailbox:
        with self._mutex:
            if queue not in self.mailboxes and len(self.mailboxes) >= QUEUES_MAX:
                self.delete(next((name for name, mailbox in self.mailboxes.items() if mailbox.on_ready is None), ""))
            return self.mailboxes.setdefault(queue, Mailbox())

    def bind(self, queue: str, exchange: str, key: str, matches: Callable[[str], bool]) -> None:
        """What is published after this has returned reaches the queue."""
        with self._mutex:
            self.declare(queue).bindings[exchange, key] = matches
            if exchange not in self._listeners:
                reader = Reader(self._cluster, exchange_topic(self._cluster.options, exchange))
                self._cluster.persist(reader.skip_to_end)
                loop = Loop(reader.topic.name, self._cluster, lambda: self._listen(exchange, reader), finish=reader.close)
                self._listeners[exchange] = reader, loop
                loop.start()

    def unbind(self, queue: str, exchange: str, key: str) -> None:
        with self._mutex:
            self.declare(queue).bindings.pop((exchange, key), None)

    def delete(self, queue: str) -> None:
        with self._mutex:
            self.mailboxes.pop(queue, None)
            bound = {exchange for mailbox in self.mailboxes.values() for exchange, _ in mailbox.bindings}
            for exchange in set(self._listeners) - bound:
                reader, loop = self._listeners.pop(exchange)
                loop.stop()
                reader.interrupt()
                loop.join(STOP_TIMEOUT_S)

    def _listen(self, exchange: str, reader: Reader) -> float:
        """Without the mutex, which `bind` holds while it waits for the cluster; copies of dictionaries are made at once."""
        for record in reader.read(WAIT_S):
            routing_key = (record.key or b"").decode(errors="replace")
            for mailbox in self.mailboxes.copy().values():
                if any(name == exchange and matches(routing_key) for (name, _), matches in mailbox.bindings.copy().items()):
                    mailbox.put(record.value or b"")
        return 0
