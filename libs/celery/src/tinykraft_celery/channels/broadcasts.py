"""Temporary queues, which exist only in the process that consumes them: for remote control, events and `rpc://` results.

An exchange is a Kafka topic, and the routing key is the record's key. Each process reads the topic from the moment of its first
binding, without a consumer group, and buffers the messages that match its bindings. The queues belong to the process and not to a
connection, because Celery declares a queue on one connection and consumes it on another.
"""

import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from tinykraft_celery.cluster import Cluster
from tinykraft_celery.kafka.reader import Reader
from tinykraft_celery.loop import LOG_EVERY_S, Loop, log
from tinykraft_celery.threads import new_mutex
from tinykraft_celery.topics import exchange_topic

# A queue that has more than this many unread messages, and more than this many bytes of them, drops its oldest with a warning.
MESSAGES_MAX = 10_000
BYTES_MAX = 64 << 20
# With more queues, the oldest one without a consumer is dropped with a warning. `rpc://` makes one per thread or greenlet.
QUEUES_MAX = 10_000
# How long a fetch waits. An unresponsive leader is detected after this time plus the request timeout.
WAIT_S = 8.0
STOP_TIMEOUT_S = 1.0
_ADVICE = "If they are results of rpc://, read them sooner, set ignore_result, or use a result backend that stores them"


@dataclass
class Mailbox:
    """A temporary queue: its bindings, and a bounded buffer of unread messages."""

    # Maps (exchange, binding key) to a function that returns whether a routing key matches.
    bindings: dict[tuple[str, str], Callable[[str], bool]] = field(default_factory=dict)
    messages: deque[bytes] = field(default_factory=deque)
    # Called for each new message. It is None while the queue has no consumer.
    on_ready: Callable[[], None] | None = None
    name: str = ""
    _bytes: int = 0
    _dropped: int = 0
    _warn_at: float = 0
    _mutex: threading.Condition = field(default_factory=new_mutex)

    def put(self, value: bytes) -> None:
        with self._mutex:
            self.messages.append(value)
            self._bytes += len(value)
            while len(self.messages) > MESSAGES_MAX and self._bytes > BYTES_MAX:
                self._drop_oldest()
        if on_ready := self.on_ready:
            on_ready()

    def take(self) -> bytes | None:
        with self._mutex:
            if not self.messages:
                return None
            self._bytes -= len(self.messages[0])
            return self.messages.popleft()

    def _drop_oldest(self) -> None:
        self.take()
        self._dropped += 1
        if time.monotonic() >= self._warn_at:
            self._warn_at = time.monotonic() + LOG_EVERY_S
            log.warning("Queue %s is full and has dropped %d unread messages so far. %s", self.name, self._dropped, _ADVICE)


class _Listener(Reader):
    def begin_again(self) -> None:  # `Reader` calls this when its offset is out of range or the topic is new.
        log.warning(
            "Topic %s has deleted messages that this process may not have read: results, events or commands", self.topic.name
        )


class Broadcasts:
    """The temporary queues of one process, with a reader thread for each exchange that they are bound to. It is thread-safe."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._mutex = threading.RLock()
        self.mailboxes: dict[str, Mailbox] = {}
        self._listeners: dict[str, tuple[Reader, Loop]] = {}

    def declare(self, queue: str) -> Mailbox:
        with self._mutex:
            if queue not in self.mailboxes and len(self.mailboxes) >= QUEUES_MAX:
                oldest = next((name for name, mailbox in self.mailboxes.items() if mailbox.on_ready is None), "")
                if oldest:
                    log.warning("Dropping queue %s, since this process has %d temporary queues. %s", oldest, QUEUES_MAX, _ADVICE)
                    self.delete(oldest)
            return self.mailboxes.get(queue) or self.mailboxes.setdefault(queue, Mailbox(name=queue))

    def bind(self, queue: str, exchange: str, key: str, matches: Callable[[str], bool]) -> None:
        """Bind a queue to an exchange. Every matching message that is published after this returns reaches the queue."""
        with self._mutex:
            self.declare(queue).bindings[exchange, key] = matches
            if exchange not in self._listeners:
                reader = _Listener(self._cluster, exchange_topic(self._cluster.options, exchange))
                self._cluster.persist(reader.skip_to_end)  # `persist` retries during an outage.
                loop = Loop(reader.topic.name, self._cluster, lambda: self._listen(exchange, reader), finish=reader.close)
                self._listeners[exchange] = reader, loop
                loop.start()

    def unbind(self, queue: str, exchange: str, key: str) -> None:
        with self._mutex:
            self.declare(queue).bindings.pop((exchange, key), None)

    def delete(self, queue: str) -> None:
        with self._mutex:
            self.mailboxes.pop(queue, None)
            for exchange in [name for name in self._listeners if not self._is_bound(name)]:
                reader, loop = self._listeners.pop(exchange)
                loop.stop()
                reader.interrupt()
                loop.join(STOP_TIMEOUT_S)

    def _is_bound(self, exchange: str) -> bool:
        return any(name == exchange for mailbox in self.mailboxes.values() for name, _ in mailbox.bindings)

    def _listen(self, exchange: str, reader: Reader) -> float:
        """Route new records to the mailboxes. It works on copies, since `bind` holds the mutex while it waits for a broker."""
        for record in reader.read(WAIT_S):
            routing_key = (record.key or b"").decode(errors="replace")
            # Without an exchange, the routing key is the name of the queue.
            for mailbox in self.mailboxes.copy().values() if exchange else filter(None, [self.mailboxes.get(routing_key)]):
                if any(name == exchange and matches(routing_key) for (name, _), matches in mailbox.bindings.copy().items()):
                    mailbox.put(record.value or b"")
        return 0  # The seconds until `Loop`, the background thread, calls this again.
