"""The console's backend without a board: snapshots from this process's memory, and no knowledge beyond the brokers'."""

import logging
from collections.abc import Collection, Mapping, Sequence
from typing import Any, cast

from django.http import HttpRequest
from django.utils.translation import gettext as _
from redis import Redis
from servicekit.envelope import Kind
from tinykraft_cluster import command_options
from tinykraft_cluster.conversation import NoResponse
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.kafka.console import memory_store
from board_web.kafka.console.backend import Backend
from board_web.kafka.console.brokers import ReadDenied
from board_web.kafka.console.snapshot_store import Stored
from board_web.shared.clients.schemas import Article, Comment

log = logging.getLogger(__name__)


class StandaloneBackend(Backend):
    def stored_snapshot(self, at_ms: int | None) -> Stored | None:
        return memory_store.snapshots.at(at_ms)

    def history_client(self) -> Redis:
        return cast("Redis", memory_store.sorted_sets)

    def keep_recording(self) -> None:
        """The sampler never pauses."""

    def is_public(self, request: HttpRequest) -> bool:
        """The middleware admits only visitors on this machine."""
        return True

    def shows_raw(self, request: HttpRequest, topic: str, *, is_shared: bool = False) -> bool:
        """The ACLs of the cluster decide what can be read."""
        return True

    def readable_texts(self, article_ids: list[str], comment_ids: list[str]) -> tuple[dict[str, Article], dict[str, Comment]]:
        return {}, {}

    @property
    def timeout_seconds(self) -> float:
        """The cluster may be far away."""
        return command_options.TIMEOUT_SECONDS

    def handle_failed_request(self, error: NoResponse) -> None:
        """The user chose the Kafka account, so a missing permission gets a page that names it."""
        if error.denied:
            raise ReadDenied from error
        log.warning("a part of the page is missing: %s", error)

    @property
    def own_topics(self) -> Sequence[str]:
        return ()

    def producer_of(self, topic: str) -> str:
        return ""

    @property
    def unknown_producers_label(self) -> str:
        return _("Producers")

    def charted_topics(self, cluster: Cluster) -> Collection[str]:
        return {topic for topic, _index in cluster.partitions}

    @property
    def event_kinds(self) -> Mapping[str, Kind]:
        return {}

    def has_tasks(self, topic: str) -> bool:
        return False

    def dead_letter_counts(self, cluster: Cluster, past_ms: int | None) -> Mapping[str, int]:
        """Only a board knows which of them are open."""
        return {}

    def record_context(self, cluster: Cluster, partition: Partition, record: Record) -> dict[str, Any]:
        return {}

    def map_context(self) -> dict[str, Any]:
        return {}

    @property
    def links(self) -> Mapping[str, str]:
        return {}

    @property
    def brokers_command(self) -> str:
        return ""
