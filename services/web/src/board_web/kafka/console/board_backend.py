"""The console's backend on a board: snapshots from Valkey, and the board's access rules, topics, outboxes and dead letters."""

import logging
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import Future
from functools import cache, cached_property
from typing import Any, TypeVar

from board_events.topics import TOPICS
from django.conf import settings
from django.http import HttpRequest
from django.utils.translation import gettext as _
from redis import Redis, RedisError
from servicekit.envelope import KINDS, Kind
from servicekit.runtime.valkey_errors import raise_unless_outage
from tinykraft_cluster.conversation import NoResponse
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.base.site import mode
from board_web.kafka.console import access, brokers, cache_status, dead_letters, diagram, outboxes, queues, snapshot_store
from board_web.kafka.console.backend import Backend
from board_web.kafka.console.contents import by_id
from board_web.shared.clients import board, reader
from board_web.shared.clients.http import Refused, part, part_or_none
from board_web.shared.clients.schemas import Article, Comment
from board_web.shared.ui.reversing import cached_reverse

log = logging.getLogger(__name__)
T = TypeVar("T", Article, Comment)


class BoardBackend(Backend):
    def stored_snapshot(self, at_ms: int | None) -> snapshot_store.Stored | None:
        client = self.history_client()
        return snapshot_store.newest(client) if at_ms is None else snapshot_store.at(client, at_ms)

    def history_client(self) -> Redis:
        return _valkey(settings.VALKEY_URL)

    def keep_recording(self) -> None:
        try:
            snapshot_store.mark_monitored(self.history_client())
        except RedisError as error:
            raise_unless_outage(error)  # Without Valkey there is no history either way.

    def is_public(self, request: HttpRequest) -> bool:
        # No public console if any board is private: even without texts, the records reveal what happens to private posts.
        if not reader.scope().policy.is_public or mode.is_club():
            return False
        if mode.opens_console():
            return True
        return bool(settings.CONSOLE_IS_PUBLIC) and not (settings.CONSOLE_IS_LOCAL and access.is_from_elsewhere(request))

    def shows_raw(self, request: HttpRequest, topic: str, *, is_shared: bool = False) -> bool:
        """Only staff see them, and not even they see the arguments of Celery tasks."""
        return access.is_staff(request) and not self.has_tasks(topic) and not is_shared

    def readable_texts(self, article_ids: list[str], comment_ids: list[str]) -> tuple[dict[str, Article], dict[str, Comment]]:
        """Ask both services concurrently. Whatever a service does not return counts as unreadable."""
        articles = part(lambda: by_id(board.article_states, article_ids))  # `part` runs it in a thread.
        comments = part(lambda: by_id(board.comment_states, comment_ids))
        return _result_or_empty(articles), _result_or_empty(comments)

    @property
    def timeout_seconds(self) -> float:
        return brokers.TIMEOUT_SECONDS

    def handle_failed_request(self, error: NoResponse) -> None:
        log.warning("a part of the page is missing: %s", error)

    @property
    def own_topics(self) -> Sequence[str]:
        return TOPICS

    def producer_of(self, topic: str) -> str:
        return diagram.PRODUCERS.get(topic, "")

    @property
    def unknown_producers_label(self) -> str:
        return _("Other producers")

    def charted_topics(self, cluster: Cluster) -> Collection[str]:
        return self.own_topics

    @property
    def event_kinds(self) -> Mapping[str, Kind]:
        return KINDS

    def has_tasks(self, topic: str) -> bool:
        return queues.has_tasks(topic)

    def dead_letter_counts(self, cluster: Cluster, past_ms: int | None) -> Mapping[str, int]:
        return dead_letters.counts(cluster, past_ms)

    def record_context(self, cluster: Cluster, partition: Partition, record: Record) -> dict[str, Any]:
        if not partition.topic.endswith(dead_letters.SUFFIX):
            return {}
        letter = dead_letters.letter_of(partition, record, cluster.groups)
        return {"letter": letter, "decision": dead_letters.decision_of(letter)}

    def map_context(self) -> dict[str, Any]:
        return {"unsent": outboxes.counts.get(), "cache": cache_status.current()}

    @cached_property
    def links(self) -> Mapping[str, str]:
        return {
            "queues": cached_reverse("console:queues"),
            "outbox": cached_reverse("console:outbox"),
            "letters": cached_reverse("console:dead-letters"),
            "drills": cached_reverse("learn:drills"),
            "failover_lesson": cached_reverse("learn:lesson", 12),
            "transactions_lesson": cached_reverse("learn:lesson", 17),
        }

    @property
    def brokers_command(self) -> str:
        return "./board brokers"


@cache
def _valkey(url: str) -> Redis:
    return snapshot_store.connect(url)


def _result_or_empty(future: Future[dict[str, T]]) -> dict[str, T]:
    try:
        return part_or_none(future) or {}
    except Refused:
        return {}
