"""A fixture with a service's database and its own broker, either of which a test can copy, restore from an old copy, or lose."""

import shutil
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from board_events.catalog import CATALOG
from board_events.topics import TOPICS
from board_topics import create_topics
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient
from django.apps import apps
from django.core.management import call_command
from django.core.management.color import no_style
from django.db import connection
from servicekit.consuming import marks
from servicekit.consuming.log_ends import log_ranges, reader
from servicekit.consuming.positions import Partition
from servicekit.envelope import Envelope, decode
from servicekit.outbox import position_table
from servicekit.outbox.models import RelayLease
from servicekit.outbox.sending.relay import Relay
from servicekit.upkeep.republishing.examining import Examiner
from servicekit.upkeep.republishing.reading import records
from servicekit.upkeep.republishing.run import Result, republish
from servicekit.upkeep.republishing.tables import configured_publisher
from servicekit.upkeep.republishing.watch import LogWatch
from tinykraft.testing import BrokerThread

TIMEOUT_SECONDS = 60.0


class Stores:
    """The database and the broker. Each method that reads the log first sends the outbox's pending events."""

    def __init__(self, directory: Path, settings: Any) -> None:
        self._directory, self._settings = directory, settings
        self._log = directory / "log"
        self._broker = ExitStack()
        self.new_database = connection.creation.serialize_db_to_string()

    @property
    def address(self) -> str:
        return str(self._settings.KAFKA_BOOTSTRAP_SERVERS)

    def start(self) -> None:
        self._log.mkdir(exist_ok=True)
        self._settings.KAFKA_BOOTSTRAP_SERVERS = self._broker.enter_context(BrokerThread(directory=self._log)).bootstrap_servers
        # The broker has a new port, and its relay need not wait for the lease of the one before.
        RelayLease.objects.all().delete()
        self._relay = Relay()
        # Its producer would go on connecting to a port that is somebody else's by then.
        self._broker.callback(self._relay._drop_producer)

    def stop(self) -> None:
        self._broker.close()

    def lose_log(self) -> None:
        self.stop()
        shutil.rmtree(self._log, ignore_errors=True)
        self.start()
        create_topics(self.address)

    def copy_log(self) -> Path:
        self.send()
        self.stop()
        copy = shutil.copytree(self._log, self._directory / "copy")
        self.start()
        return copy

    def restore_log(self, copy: Path) -> None:
        self.stop()
        shutil.rmtree(self._log)
        shutil.copytree(copy, self._log)
        self.start()

    def cut_log(self, offsets: dict[Partition, int]) -> None:
        admin = AdminClient({"bootstrap.servers": self.address})
        for future in admin.delete_records(
            [TopicPartition(*partition, offset) for partition, offset in offsets.items()]
        ).values():
            future.result(TIMEOUT_SECONDS)

    def copy_database(self) -> str:
        return str(connection.creation.serialize_db_to_string())

    def restore_database(self, copy: str) -> None:
        call_command("flush", verbosity=0, interactive=False, inhibit_post_migrate=True)
        connection.creation.deserialize_db_from_string(copy)
        with connection.cursor() as cursor:
            for statement in connection.ops.sequence_reset_sql(no_style(), apps.get_models()):
                cursor.execute(statement)

    def send(self) -> None:
        while self._relay.drain_once():
            pass

    def fault(self) -> str:
        """Return the fault that the worker detects and marks in the log, or an empty string."""
        self.send()
        publisher = configured_publisher()
        assert publisher is not None
        watch = LogWatch(publisher)
        with closing(Examiner(publisher)) as examiner:
            while not watch.check(examiner):
                pass
        assert watch.warning() == position_table.describe(position_table.standing())
        return position_table.standing().fault

    @contextmanager
    def relaying(self) -> Iterator[None]:
        stop = threading.Event()

        def run() -> None:
            while self._relay.drain_once() or not stop.wait(0.01):
                pass
            connection.close()

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join(TIMEOUT_SECONDS)

    def republish(self, **options: Any) -> Result:
        with self.relaying():
            return republish(**options)

    def repair(self) -> bool:
        """Do what the worker does when it has found a fault, and return whether it has tried a repair."""
        publisher = configured_publisher()
        assert publisher is not None
        with self.relaying():
            return LogWatch(publisher).repair(threading.Event())

    def _read(self) -> tuple[dict[Partition, range], list[Any]]:
        self.send()
        with closing(reader(self.address, "test")) as consumer:
            ranges = log_ranges(consumer, TOPICS, TIMEOUT_SECONDS)
            return ranges, list(records(consumer, ranges))

    def events(self, run: Result | None = None) -> list[Envelope]:
        """Return the events of one republish, or all events, in order for each key."""
        found = [decode(message.value(), {*CATALOG, *marks.TYPES}) for _, message in self._read()[1]]
        return [event for event in found if event.type in CATALOG and (run is None or event.republished == run.run)]

    def repaired(self) -> set[str | None]:
        """Return the faults named by the start marks of all republishes."""
        found = [decode(message.value(), {*CATALOG, *marks.TYPES}) for _, message in self._read()[1]]
        return {mark.data.get("fault") for mark in found if mark.type == marks.BEGAN}

    def lacks(self) -> list[str]:
        """Return the reasons why a rebuild would refuse this log."""
        ranges, found = self._read()
        coverages = {partition: marks.Coverage(partition, offsets.start) for partition, offsets in ranges.items()}
        for partition, message in found:
            coverages[partition].take(message)
        return [lack for coverage in coverages.values() if (lack := coverage.lack())]


@pytest.fixture
def stores(database: Any, tmp_path: Path, settings: Any) -> Iterator[Stores]:
    """Yield the stores, after the worker has examined them once."""
    made = Stores(tmp_path, settings)
    try:
        made.lose_log()
        assert made.fault() == ""
        yield made
    finally:
        made.stop()
