"""The ids of revoked tasks, kept in a topic so that workers that start later know them.

Celery's `revoke` is a broadcast to the workers that listen at that moment. The sender stores the ids before it broadcasts, and
a worker reads them after it has begun to listen, so every worker learns of each revocation in at least one of the two ways.

A revocation counts for every task that was sent before it or within Celery's REVOKE_EXPIRES after it, however late that task
arrives. A task that is sent later with the same id runs. To tell them apart, each task carries the time when it was sent.
"""

import re
import time
from collections.abc import Callable, Mapping
from typing import Any

from kombu.serialization import loads

from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import Refused
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.kafka.reader import Reader
from tinykraft_celery.loop import log
from tinykraft_celery.topics import Topic, revocations_topic

CONTROL_EXCHANGE = re.compile(r"(?!reply\.).*\.pidbox")  # Celery's exchange for remote control, but not the one for its replies.
# The property of a task's message that says when it was sent, in seconds since 1970. Earlier releases do not set it.
SENT_AT = "sent_at"


def store(producer: Producer, exchange: str, message: Mapping[str, Any]) -> None:
    """Store the ids that this control message revokes, if any. Raises Unavailable if the cluster cannot be reached."""
    task_ids = _revoked_by(message)
    try:
        records = [Outgoing(task_id.encode(errors="replace"), b"") for task_id in task_ids]
        producer.send(revocations_topic(producer.cluster.options, exchange), records)
    except Refused as error:
        log.warning("The revocation reaches only the workers that are running now: %s", error)


def _revoked_by(message: Mapping[str, Any]) -> list[str]:
    content_type = message["content-type"]
    command = loads(message["body"], content_type, message["content-encoding"], accept=[content_type])
    if not isinstance(command, dict) or command.get("method") not in ("revoke", "terminate"):
        return []
    task_ids = (command.get("arguments") or {}).get("task_id") or []
    return [str(task_id) for task_id in (task_ids if isinstance(task_ids, list | tuple | set) else [task_ids])]


def stored(cluster: Cluster, exchange: str, limit: int) -> dict[str, float]:
    """Return the last `limit` revoked ids with their revocation times. Raises Unavailable if the cluster cannot be reached."""
    try:
        return cluster.persist(lambda: _read(cluster, revocations_topic(cluster.options, exchange), limit))
    except Refused as error:
        log.warning("This worker does not know which tasks were revoked before it started: %s", error)
        return {}


def _read(cluster: Cluster, topic: Topic, limit: int) -> dict[str, float]:
    if cluster.find(topic) is None:
        return {}
    reader = Reader(cluster, topic)
    times: dict[str, float] = {}
    reader.skip_to_end()
    reader.position = max(0, reader.position - limit)
    while not reader.at_end:
        times |= {record.key.decode(errors="replace"): record.timestamp / 1000 for record in reader.read() if record.key}
    return times


class History:
    """When each task was revoked, as one worker knows it. Not thread-safe. `revoked` is Celery's LimitedSet of revoked ids."""

    def __init__(self) -> None:
        self._times: dict[str, float] = {}

    def recall(self, revoked: Any, times: dict[str, float]) -> None:
        """Load stored revocations, and add the unexpired ones to Celery's set with their original age."""
        self._times = times
        for task_id, revoked_at in times.items():
            if task_id not in revoked:
                _add_unless_expired(revoked, task_id, revoked_at)

    def deliver(self, revoked: Any, receive: Callable[[Any], None], message: Any) -> None:
        """Pass a task to Celery's `receive`, which skips ids in `revoked`. The id is there only if this message is revoked."""
        task_id = str(message.headers.get("id"))
        revoked_at = self._times.get(task_id, 0)
        # A broadcast may have revoked the task since `recall`. Only the set's private data has that time, as `entry[0]`.
        if entry := revoked._data.get(task_id):  # Celery uses the monotonic clock, so convert to wall-clock time.
            revoked_at = max(revoked_at, entry[0] - time.monotonic() + time.time())
        if not revoked_at:
            return receive(message)
        sent_at = message.properties.get(SENT_AT)
        if isinstance(sent_at, int | float) and _has_expired(revoked, revoked_at, sent_at):
            revoked.discard(task_id)  # The task was sent after the revocation had expired, so it must run.
        else:
            revoked.add(task_id)
        self._times[task_id] = revoked_at
        if len(self._times) > revoked.maxlen > 0:  # Drops the oldest entry; a maxlen of 0 means no limit.
            del self._times[next(iter(self._times))]
        try:
            return receive(message)
        finally:  # Give the id its true age in Celery's set again.
            revoked.discard(task_id)
            _add_unless_expired(revoked, task_id, revoked_at)


def _add_unless_expired(revoked: Any, task_id: str, revoked_at: float) -> None:
    if not _has_expired(revoked, revoked_at, time.time()):
        revoked.add(task_id, revoked_at - time.time() + time.monotonic())


def _has_expired(revoked: Any, revoked_at: float, at: float) -> bool:
    return bool(revoked.expires and at > revoked_at + revoked.expires)
