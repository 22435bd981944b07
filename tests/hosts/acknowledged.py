"""Compares what the brokers had acknowledged to an outbox before a power cut with what their log has afterwards."""

import json
import shutil
import sqlite3
import tempfile
import time
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

from board_cli.deployment import kafka_clients
from board_cli.running.clients.records import records
from board_cli.running.startup.partition_recovery import offsets
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from waiting import TIMEOUT_SECONDS, wait_until

TASK_QUEUE = "(task queue)"  # The topic of a row that holds a task. Its key is the task's id.
LOST = "the log has lost what the brokers had acknowledged"
RECORDS_NEVER_REACHED = "1000000"


class Acknowledged:
    """The events and tasks that these SQLite databases have marked as sent. Create it between the cut and the next start."""

    def __init__(self, databases: Iterable[Path]) -> None:
        self._cut_at_ms = time.time() * 1000
        query = "SELECT topic, key, value FROM outbox_event WHERE sent_at IS NOT NULL"
        rows = [row for database in databases for row in rows_at_cut(database, query)]
        self._topics_by_id = {key if topic == TASK_QUEUE else json.loads(value)["id"]: topic for topic, key, value in rows}
        assert self._topics_by_id

    def check_log(self, servers: str) -> None:
        """Only records from before the cut count, so that no repair can hide a loss by sending them again."""
        log = b"".join(
            (record.value() or b"") + repr(record.headers()).encode()
            for record in records(servers, _offsets_of_all_topics(servers))
            if record.timestamp()[1] < self._cut_at_ms
        )
        lost = [topic for message_id, topic in self._topics_by_id.items() if message_id.encode() not in log]
        assert not lost, f"{LOST}: {len(lost)} of {len(self._topics_by_id)} records, in {sorted(set(lost))}"


def rows_at_cut(database: Path, query: str) -> list[Any]:
    """Query a copy of an SQLite database. Opening the original would recover it, which is the job of the next start."""
    with tempfile.TemporaryDirectory() as directory:
        for file in database.parent.glob(f"{database.name}*"):
            shutil.copy(file, directory)
        with closing(sqlite3.connect(Path(directory, database.name))) as copy:
            return copy.execute(query).fetchall()


def _partition_counts(admin: AdminClient) -> dict[str, int]:
    topics = admin.list_topics(timeout=TIMEOUT_SECONDS).topics
    return {name: len(topic.partitions) for name, topic in topics.items() if not name.startswith("__")}


def _offsets_of_all_topics(servers: str) -> dict[tuple[str, int], range]:
    counts = _partition_counts(AdminClient(kafka_clients.for_producer(servers)))
    found: dict[tuple[str, int], range] = {}

    def have_leaders() -> bool:
        try:
            found.update(offsets(servers, counts))
        except KafkaException:
            return False
        return True

    wait_until(have_leaders, "all partitions have a leader")
    return found


def turn_off_fsync(servers: str) -> None:
    """The planted bug: all existing topics acknowledge records without an fsync, as Apache Kafka's do by default."""
    admin = AdminClient(kafka_clients.for_producer(servers))
    entry = ConfigEntry("flush.messages", RECORDS_NEVER_REACHED, incremental_operation=AlterConfigOpType.SET)
    topics = [ConfigResource(ResourceType.TOPIC, name, incremental_configs=[entry]) for name in _partition_counts(admin)]
    for altered in admin.incremental_alter_configs(topics).values():
        altered.result(TIMEOUT_SECONDS)
