"""Waits until the board under test has finished its background work, by polling its databases. It checks no results."""

import sqlite3
from contextlib import closing
from typing import Any

from board_cli.services import SERVICES, TOPICS
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, OffsetSpec
from running_board import EmbeddedBoard
from servicekit.consuming.committed_offsets import CommittedOffsets
from servicekit.consuming.topics import list_offsets
from waiting import wait_until

# After `kill -9`, a consumer's partitions and a relay's lease are free only when they have expired.
TIMEOUT_SECONDS = 240.0
REQUEST_SECONDS = 10.0
PARTITIONS = 3


class Progress:
    def __init__(self, board: EmbeddedBoard) -> None:
        self._board = board
        settings = {"bootstrap.servers": board.bootstrap_servers, "log_level": 0, "reconnect.backoff.max.ms": 500}
        self._admin = AdminClient(settings)
        self._offsets = {
            service.group: CommittedOffsets(service.group, settings) for service in SERVICES.values() if service.group
        }

    def _rows(self, service: str, query: str) -> list[Any]:
        path = self._board.layout.paths.database_file(SERVICES[service])
        with closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=REQUEST_SECONDS * 6)) as database:
            return database.execute(query).fetchall()

    def _wait_for_none(self, service: str, rows: str) -> None:
        wait_until(lambda: not self._rows(service, f"SELECT 1 FROM {rows} LIMIT 1"), f"no {rows} in {service}", TIMEOUT_SECONDS)

    def wait_for_events(self) -> None:
        """Until every group has handled all that was written before, and followers have been notified."""
        for service in ("article", "comment", "web"):
            self._wait_for_none(service, "outbox_event WHERE sent_at IS NULL")
        ends: dict[tuple[str, int], int] = {}
        wait_until(lambda: self._read_ends(ends), "the ends of the partitions", TIMEOUT_SECONDS)
        for service in SERVICES.values():
            if service.group:
                wait_until(
                    lambda s=service: self._has_read(s.group, s.reads or TOPICS, ends), f"group {service.group}", TIMEOUT_SECONDS
                )
        self._wait_for_none("notification", "broadcast WHERE after_id IS NOT NULL")

    def _read_ends(self, ends: dict[tuple[str, int], int]) -> bool:
        partitions = [(topic, number) for topic in TOPICS for number in range(PARTITIONS)]
        try:
            ends |= list_offsets(self._admin, partitions, OffsetSpec.latest(), timeout_seconds=REQUEST_SECONDS)
        except KafkaException:
            return False
        return True

    def _has_read(self, group: str, topics: tuple[str, ...], ends: dict[tuple[str, int], int]) -> bool:
        try:
            committed = self._offsets[group].read(topics, REQUEST_SECONDS)
        except KafkaException:
            return False
        return all(committed.get(partition, 0) >= end for partition, end in ends.items() if partition[0] in topics)

    def wait_for_mail(self) -> None:
        """Call it after `wait_for_events`."""
        self._wait_for_none("notification", "notification WHERE mail_priority > 0")
        self._wait_for_none("web", "mail_item WHERE due_at IS NOT NULL")

    def wait_for_viewers(self, counts: dict[int, int]) -> None:
        """Until web has stored at least so many viewers of each of these posts. Before that, it may lose them."""

        def are_stored() -> bool:
            stored = dict(self._rows("web", "SELECT article_id, viewer_count FROM article_views WHERE viewer_count > 0"))
            return all(stored.get(post_id, 0) >= count for post_id, count in counts.items())

        wait_until(are_stored, f"the viewers {counts}", TIMEOUT_SECONDS)

    def wait_for_exports(self) -> None:
        self._wait_for_none("web", "data_export WHERE due_at IS NOT NULL")

    def wait_for_hand_overs(self) -> None:
        """Until members have the imported texts of the addresses that they have confirmed."""
        self._wait_for_none("web", "importing_author WHERE due_at IS NOT NULL")

    def wait_for_staff(self, ids: set[str]) -> None:
        """Until the notification service knows who is staff, which web tells it every few seconds."""
        wait_until(
            lambda: {str(row[0]) for row in self._rows("notification", "SELECT id FROM staff")} == ids,
            "the staff's ids",
            TIMEOUT_SECONDS,
        )

    def wait_for_removals(self) -> None:
        """Until the texts of deleted accounts and of spammers are gone from their services."""
        self._wait_for_none("web", "account_departure WHERE NOT is_done")
        self._wait_for_none("web", "removal WHERE clean_at IS NULL")
