"""The ids of revoked tasks, kept in a topic so that workers that start later know them.

Celery's `revoke` is a broadcast to the workers that listen at that moment. The sender stores the ids before it broadcasts, and
a worker reads them after it has begun to listen, so every worker learns of each revocation in at least one of the two ways.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from kombu.serialization import loads

from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import Refused
from tinykraft_celery.loop import log
from tinykraft_celery.options import Options
from tinykraft_celery.producer import Outgoing, Producer
from tinykraft_celery.reader import Reader
from tinykraft_celery.topics import Topic, exchange_topic

CONTROL_EXCHANGE = re.compile(r"(?!reply\.).*\.pidbox")
DAY_MS = 86_400_000


def revocations_topic(options: Options, exchange: str) -> Topic:
    """For the remote control that uses this exchange. Each record has the id of one task as its key."""
    topic = exchange_topic(options, f"{exchange}.revoked")
    kept = {"retention.ms": str(int(options.retention_days * DAY_MS)), "segment.ms": str(DAY_MS)}
    return replace(topic, configs=tuple((dict(topic.configs) | kept).items()))


def store(producer: Producer, exchange: str, message: Mapping[str, Any]) -> None:
    """Store the ids that a remote control message of this process revokes, if it revokes any. Unavailable."""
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


def stored(cluster: Cluster, exchange: str, limit: int) -> list[str]:
    """The last `limit` ids, oldest first. Unavailable."""
    try:
        return cluster.persist(lambda: _read(cluster, revocations_topic(cluster.options, exchange), limit))
    except Refused as error:
        log.warning("This worker does not know which tasks were revoked before it started: %s", error)
        return []


def _read(cluster: Cluster, topic: Topic, limit: int) -> list[str]:
    if cluster.find(topic) is None:
        return []
    reader, task_ids = Reader(cluster, topic), []
    reader.skip_to_end()
    reader.position = max(0, reader.position - limit)
    while not reader.at_end:
        task_ids += [record.key.decode(errors="replace") for record in reader.read() if record.key]
    return task_ids
