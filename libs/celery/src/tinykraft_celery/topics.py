"""The names and settings of the Kafka topics behind Celery's queues and exchanges.

A name is NAMESPACE.KIND.QUEUE, so two queues cannot collide. Waiting tasks are read by a share group named like their topic.
"""

import hashlib
import re
from dataclasses import dataclass

from tinykraft_celery.options import Options

LEVELS = (0, 3, 6, 9)  # Priorities 0 to 9 fall into these levels. A higher one goes first, as with RabbitMQ.
DUE = 10  # The level of delayed tasks that have come due while others were waiting. It goes before every priority.
NAME_MAX = 160
# Room for a record's key and headers. With the default max_task_bytes it makes 1,048,588, Kafka's default max.message.bytes.
RECORD_ROOM_BYTES = 48_588
_HOUR_MS = 3_600_000
DAY_MS = 24 * _HOUR_MS
UNLIMITED = "-1"  # As a value of retention.ms or retention.bytes.
# With the value 1, a broker fsyncs a record before it acknowledges it. Apache Kafka's default is never to wait for that.
FLUSH_MESSAGES, FLUSH_NEVER = "flush.messages", str(2**63 - 1)


@dataclass(frozen=True)
class Topic:
    """A topic of one partition, as the transport would create it."""

    name: str
    configs: tuple[tuple[str, str], ...]
    # Kafka refuses a name that differs from an existing one only in '.' and '_'. The topic then gets this name.
    fallback_name: str = ""
    # Whether its records must survive a power cut, so that it gets flush.messages=1 where the cluster allows that.
    is_durable: bool = False


@dataclass(frozen=True)
class QueueTopics:
    waiting: dict[int, Topic]  # By priority level. The topics above level 0 are created when a task first needs them.
    delayed: Topic
    dead: Topic

    @classmethod
    def of(cls, options: Options, queue: str) -> "QueueTopics":
        # This segment.ms must differ from a day, by which `kafka/retention.py` recognizes the topics of 1.x.
        retention = {"retention.ms": _retention_ms(options), "segment.ms": 12 * _HOUR_MS}
        # A discarded task leaves the disk even if too few others follow to start a compaction.
        dead = {"cleanup.policy": "compact,delete", "max.compaction.lag.ms": DAY_MS}
        compacted = {"min.compaction.lag.ms": 60_000, "segment.bytes": 64 << 20}
        # The KIND in the name of each level's topic: queue, queue3, queue6, queue9 and due.
        kinds = {level: f"queue{level or ''}" for level in LEVELS} | {DUE: "due"} if options.priorities else {0: "queue"}
        return cls(
            {level: _topic(options, kind, queue, {"cleanup.policy": "delete", **retention}) for level, kind in kinds.items()},
            _topic(options, "delayed", queue, {"cleanup.policy": "compact", "segment.ms": _HOUR_MS, **compacted}),
            _topic(options, "dead", queue, {**dead, **retention, **compacted}),
        )

    @property
    def always(self) -> tuple[Topic, ...]:
        """The topics that every queue needs, even without priorities."""
        return self.waiting[0], self.delayed, self.dead

    @property
    def every(self) -> tuple[Topic, ...]:
        return *self.waiting.values(), self.delayed, self.dead

    def level_of(self, priority: int) -> int:
        return max(level for level in self.waiting if level <= max(priority, 0) and level != DUE)


def exchange_topic(options: Options, exchange: str) -> Topic:
    """Return the topic for an exchange's broadcasts to current listeners: remote control, events and results."""
    configs = {"cleanup.policy": "delete", "retention.ms": _HOUR_MS, "segment.ms": _HOUR_MS}
    return _topic(options, "exchange", exchange or "amq.default", configs)


def revocations_topic(options: Options, exchange: str) -> Topic:
    """Return the topic for the revocations of this control exchange. Each record has the id of one task as its key.

    A revocation must last as long as its task may wait, so the topic is limited by size, to over 500,000 ids.
    """
    retention = {"retention.ms": _retention_ms(options), "retention.bytes": 64 << 20}
    segments = {"segment.ms": 7 * DAY_MS, "segment.bytes": 16 << 20}
    return _topic(options, "exchange", f"{exchange}.revoked", {"cleanup.policy": "delete", **retention, **segments})


def bindings_topic(options: Options) -> Topic:
    """Return the topic that stores the bindings of all durable queues of the namespace."""
    return _topic(options, "bindings", "all", {"cleanup.policy": "compact", "segment.ms": DAY_MS})


def _retention_ms(options: Options) -> str:
    return UNLIMITED if options.retention_days is None else str(int(options.retention_days * DAY_MS))


def _topic(options: Options, kind: str, name: str, configs: dict[str, object]) -> Topic:
    """Name a topic. If `name` had to be shortened or had illegal characters, a hash of it keeps the topic's name unique."""
    legal_name = re.sub(r"[^A-Za-z0-9._-]", "-", name)[:NAME_MAX]
    topic_name = f"{options.namespace}.{kind}.{legal_name}"
    fallback = f"{topic_name}-{_digest(topic_name + name)}" if re.search(r"[._]", options.namespace + legal_name) else ""
    if legal_name != name:
        topic_name += "-" + _digest(name)
    # retention.bytes is unlimited, because a cluster-wide size limit would delete waiting tasks.
    configs = {"retention.bytes": UNLIMITED, **configs, "max.message.bytes": size_limit(options)}
    return Topic(topic_name, tuple((key, str(value)) for key, value in configs.items()), fallback, is_durable=kind != "exchange")


def size_limit(options: Options) -> int:
    """Return the `max.message.bytes` that a topic needs."""
    return options.largest_message_bytes + RECORD_ROOM_BYTES


def _digest(name: str) -> str:
    return hashlib.sha256(name.encode(errors="surrogatepass")).hexdigest()[:12]
