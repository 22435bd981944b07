"""Deletes old records from the brokers' disks for the purge (the erasure of deleted content), with standard Kafka requests.

A broker deletes only whole segments, and never the active one. So the partitions are rolled first: `segment.ms` is lowered
briefly, and a record is appended. Then they are cut with DeleteRecords. Settings are saved to a journal file before they change,
and are restored even after a kill.
"""

import json
import time
import uuid
from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ConfigSource, ResourceType
from tinykraft_wire.client.delivery_reports import produce_and_wait
from tinykraft_wire.client.failover import with_failover

from board_cli.deployment import kafka_clients
from board_cli.deployment.purge_record import write_json
from board_cli.errors import CliError
from board_cli.upkeep.purging import cluster
from board_cli.upkeep.purging.cluster import Offsets

TIMEOUT_SECONDS = 30
# Short enough to wait for, and long enough that a purge that is killed meanwhile does not leave a segment for each record.
SEGMENT_MS = 1000
SPREAD_SECONDS = 1.0  # The time that a changed setting needs to reach every broker.
DELETE_DELAY_MS = 1000  # Readers that are being served from a deleted segment have this long.
CHECK_INTERVAL_MS = 300_000  # Kafka's default for log.retention.check.interval.ms.
MARK_TYPE = "log.rolled"
Settings = Mapping[str, Mapping[str, str | None]]  # Topic -> setting -> its value, None for the broker's default.


class Topics:
    """Rolls and cuts the topics for a purge. `journal` is the file for the settings that have to be restored.

    Its methods raise KafkaException if a request fails, and CliError if the journal is damaged.
    """

    def __init__(self, bootstrap_servers: str, journal: Path) -> None:
        self._bootstrap_servers, self._journal = bootstrap_servers, journal
        self._admin = AdminClient(kafka_clients.for_producer(bootstrap_servers))

    def roll(self, topics: Collection[str], skipped: Container[tuple[str, int]] = ()) -> dict[tuple[str, int], int]:
        """Start a new segment on every replica, at or after the current end offsets, and return those offsets."""
        ends = {key: end for key, end in cluster.ends(self._bootstrap_servers, topics).items() if end and key not in skipped}
        if ends:
            with self._set({topic for topic, _ in ends}, "segment.ms", SEGMENT_MS):
                time.sleep(SEGMENT_MS / 1000 + SPREAD_SECONDS)
                self._append({"topic": topic, "partition": number, "value": _mark()} for topic, number in ends)
        return ends

    def append_again(self, records: Iterable[Message]) -> None:
        """Append a copy of each record to its own partition, so that it survives the cut."""
        fields = ("topic", "partition", "key", "value", "headers")
        self._append({name: getattr(record, name)() for name in fields} for record in records)

    def _append(self, records: Iterable[dict[str, Any]]) -> None:
        settings = {"enable.idempotence": True, "delivery.timeout.ms": TIMEOUT_SECONDS * 1000, "client.id": "board-purge"}
        producer = Producer(with_failover(kafka_clients.for_producer(self._bootstrap_servers, settings)))
        for record in records:
            produce_and_wait(producer, **record)

    @contextmanager
    def cut(self, offsets: Offsets) -> Iterator[None]:
        """Delete the records before these offsets. The caller waits in the block until the brokers have removed the files."""
        with self._set({topic for topic, _ in offsets}, "file.delete.delay.ms", DELETE_DELAY_MS):
            time.sleep(SPREAD_SECONDS)
            wanted = [TopicPartition(*key, offset) for key, offset in offsets.items()]
            for future in self._admin.delete_records(wanted, request_timeout=TIMEOUT_SECONDS * 2).values():
                future.result()
            yield

    def deletion_seconds(self) -> float:
        """Return how long the slowest broker may take from a cut to the removal of the files."""
        intervals = []
        for node in self._admin.describe_cluster(request_timeout=TIMEOUT_SECONDS).result().nodes:
            intervals.append(self._check_interval_ms(node.id))
        return (max(intervals) + DELETE_DELAY_MS) / 1000 + SPREAD_SECONDS

    def _check_interval_ms(self, node_id: int) -> int:
        """Return the broker's log.retention.check.interval.ms, or Kafka's default if a managed cluster hides it."""
        try:
            (found,) = self._describe([ConfigResource(ResourceType.BROKER, str(node_id))]).values()
        except KafkaException as error:
            if error.args[0].code() != KafkaError.CLUSTER_AUTHORIZATION_FAILED:
                raise
            return CHECK_INTERVAL_MS
        entry = found.get("log.retention.check.interval.ms")
        return int(entry.value) if entry is not None and entry.value else CHECK_INTERVAL_MS

    @contextmanager
    def _set(self, topics: Collection[str], name: str, value: int) -> Iterator[None]:
        """Change one setting of the topics during the block, after saving their own values to the journal."""
        found = self._describe([ConfigResource(ResourceType.TOPIC, topic) for topic in topics])
        own = {topic for topic in topics if ConfigSource(found[topic][name].source) == ConfigSource.DYNAMIC_TOPIC_CONFIG}
        write_json(self._journal, {topic: {name: found[topic][name].value if topic in own else None} for topic in topics})
        try:
            self._alter({topic: {name: str(value)} for topic in topics})
            yield
        finally:
            self.restore_settings()

    def restore_settings(self) -> None:
        """Restore the settings in the journal, which may be from an earlier purge."""
        if self._journal.exists():
            try:
                self._alter(json.loads(self._journal.read_text("utf-8")))
            except ValueError as error:
                what = "remove it, and check the topics' segment.ms and file.delete.delay.ms"
                raise CliError(f"{self._journal} is damaged: {what}") from error
            self._journal.unlink()

    def _describe(self, resources: list[ConfigResource]) -> dict[str, Any]:
        futures = self._admin.describe_configs(resources, request_timeout=TIMEOUT_SECONDS)
        return {resource.name: future.result() for resource, future in futures.items()}

    def _alter(self, settings: Settings) -> None:
        resources = [
            ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[_entry(*item) for item in changes.items()])
            for topic, changes in settings.items()
        ]
        for future in self._admin.incremental_alter_configs(resources, request_timeout=TIMEOUT_SECONDS).values():
            future.result()


def _entry(name: str, value: str | None) -> ConfigEntry:
    return ConfigEntry(name, value, incremental_operation=AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET)


def _mark() -> bytes:
    """Return a CloudEvent of a type that every consumer skips."""
    now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    event = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "board/purge", "type": MARK_TYPE, "time": now}
    return json.dumps(event, separators=(",", ":")).encode()
