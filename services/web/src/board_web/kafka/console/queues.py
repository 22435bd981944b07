"""Finds the Celery queues in the Kafka cluster by their topic names, and counts their tasks for the console.

The console's periodic snapshots of the cluster lack the counts, so `tinykraft_celery`, our Celery transport for Kafka, reads them
from the queues' records on demand. Concurrent viewers share one count, and a page waits at most TIMEOUT_SECONDS for it. Task
arguments never leave this module.
"""

import logging
import re
import threading
import weakref
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass

from board_lessons.drill import PLAYGROUND
from servicekit.config.kafka_config import client_file
from servicekit.tasks.queues import NAMESPACE
from tinykraft_celery.admin import Counts, Queue
from tinykraft_celery.cluster import Cluster as Brokers
from tinykraft_celery.errors import TransportError
from tinykraft_celery.options import Options
from tinykraft_cluster.values import Cluster, Group

from board_web.kafka.console import brokers

log = logging.getLogger(__name__)
QUEUES_MAX, THREADS = 20, 4
# The transport's topic names. The kind `queue` is a queue's main topic, and `queue3` a priority level of it. PLAYGROUND is the
# namespace of the drills (failure experiments).
_TOPIC = re.compile(rf"(?P<namespace>{NAMESPACE}|{PLAYGROUND})\.(?P<kind>queue\d?|delayed|dead|exchange)\.(?P<queue>.+)")


@dataclass(frozen=True)
class Row:
    """A queue. `group` is its workers' share group (KIP-932), if any has started. `counts` is None if counting failed."""

    topic: str
    group: Group | None
    counts: Counts | None

    @property
    def scheduled(self) -> int | None:
        """The number of delayed tasks that are waiting for their first run, and not for a retry."""
        return None if self.counts is None else self.counts.delayed - self.counts.retried


def has_tasks(topic: str) -> bool:
    """Return whether the topic's records may contain task arguments."""
    return _TOPIC.fullmatch(topic) is not None


class _Counter:
    """Counts the tasks of one queue incrementally, reading only new records. Its connections are idle between counts."""

    def __init__(self, cluster: Cluster, namespace: str, name: str) -> None:
        # An IPv6 address needs brackets in a URL.
        hosts = ((f"[{broker.host}]" if ":" in broker.host else broker.host, broker.port) for broker in cluster.brokers.values())
        servers = ",".join(f"{host}:{port}" for host, port in hosts)
        self._url, self._name = f"tinykraft://{servers}/{namespace}", name
        self._queue: Queue | None = None
        self._counting: Future[Counts | None] | None = None

    def ask(self) -> "Future[Counts | None]":  # Starts a count, or joins the one that is running.
        if self._counting is None or self._counting.done():
            self._counting = _threads.submit(self._count)
        return self._counting

    def _count(self) -> Counts | None:
        options = {"client_file": client_file(), "send_timeout": brokers.TIMEOUT_SECONDS, "priorities": False, "create": False}
        try:
            if self._queue is None:
                connections = Brokers(Options.parse(self._url, options))
                weakref.finalize(self, connections.close)
                self._queue = Queue(connections, self._name)
            return self._queue.counts()
        except TransportError as error:
            log.warning("the queue %s cannot be counted: %s", self._name, error)
            return None


_threads = ThreadPoolExecutor(THREADS, "queues")
_lock = threading.Lock()
_counters: dict[tuple[str, str], _Counter] = {}  # By the name and the id of the queue's topic.


def counted(cluster: Cluster) -> list[Row]:
    """Return the first QUEUES_MAX queues by name, with their task counts."""
    topics = [(partition.topic, partition.topic_id) for partition in cluster.partitions.values() if partition.index == 0]
    matches = {(topic, topic_id): _TOPIC.fullmatch(topic) for topic, topic_id in sorted(topics)}
    queues = {key: match for key, match in matches.items() if match and match["kind"] == "queue"}
    keys = list(queues)[:QUEUES_MAX]
    with _lock:
        for stale_key in _counters.keys() - keys:
            del _counters[stale_key]  # Garbage collection then closes its connections.
        for key in keys:
            if key not in _counters:
                _counters[key] = _Counter(cluster, queues[key]["namespace"], queues[key]["queue"])
        futures = {topic: _counters[topic, topic_id].ask() for topic, topic_id in keys if cluster.alive}
    done, _ = wait(futures.values(), brokers.TIMEOUT_SECONDS)
    counts = {topic: future.result() for topic, future in futures.items() if future in done}
    return [Row(topic, cluster.share_groups.get(topic), counts.get(topic)) for topic, _ in keys]
