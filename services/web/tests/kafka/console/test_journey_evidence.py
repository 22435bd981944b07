"""Tests that the console says about the past only what evidence of that time supports, against a real broker."""

import itertools
import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from board_services import BoardServices
from board_web.kafka.console import snapshots
from board_web.kafka.console.snapshots import Snapshot
from django.http import HttpRequest
from event_histories import History
from page_visitor import Visitor
from servicekit.envelope import format_time
from tinykraft_cluster.values import Broker, Cluster

pytestmark = pytest.mark.ci
UNUSED_IDS = itertools.count(7001)
PARTITION = ("article-topic", 0)
ALL = (1, 2, 3)
PASSED = "The group’s offset is past this event. It may have read the event, begun after it, or skipped it."


class Post:
    """A post whose event is in the log, and its trace in English."""

    def __init__(self, log: Any, guest: Visitor, services: BoardServices) -> None:
        self._guest = guest
        guest.client.cookies["language"] = "en"
        created = datetime.now(UTC)
        self.id = services.article(at=created, id=str(next(UNUSED_IDS)))["id"]
        self.offset = log.write("article-topic", History(self.id).create())
        self.acknowledged_ms = int(time.time() * 1000) + 1
        sent = datetime.fromtimestamp(self.acknowledged_ms / 1000, UTC)
        services.events = [{"created_at": format_time(created), "sent_at": format_time(sent)}]

    def traces(self, query: str = "") -> list[str]:
        """Return the text of the page, and that of the short form."""
        return [self._guest.get(f"/console/journey/{self.id}?{form}{query}").text for form in ("", "steps")]


@pytest.fixture
def post(log: Any, guest: Visitor, services: BoardServices) -> Post:
    return Post(log, guest, services)


def change_cluster(monkeypatch: pytest.MonkeyPatch, change: Callable[[Cluster], Cluster]) -> None:
    snapshot = snapshots.shown(HttpRequest())
    monkeypatch.setattr(snapshots, "shown", lambda request: replace(snapshot, cluster=change(snapshot.cluster)))


def with_isr(cluster: Cluster, isr: tuple[int, ...], alive: tuple[int, ...]) -> Cluster:
    """Return the cluster with two more brokers."""
    others = {node: Broker(node, "127.0.0.1", 1, fenced=False, answers=node in alive) for node in (2, 3)}
    partition = replace(cluster.partitions[PARTITION], replicas=ALL, isr=isr)
    return replace(cluster, brokers={**cluster.brokers, **others}, partitions={**cluster.partitions, PARTITION: partition})


@pytest.mark.full
@pytest.mark.parametrize(
    ("delay_ms", "isr", "alive", "is_shown"),
    [(400, (1, 3), (1, 3), True), (400, ALL, (1, 3), False), (60_000, ALL, ALL, False), (-60_000, ALL, ALL, False)],
    ids=["seen just afterwards", "a dead broker still listed", "seen much later", "seen only before"],
)
def test_the_replicas_are_those_of_the_time_of_the_write(
    delay_ms: int, isr: tuple[int, ...], alive: tuple[int, ...], is_shown: bool, post: Post, monkeypatch: pytest.MonkeyPatch
) -> None:
    at_ms = post.acknowledged_ms + delay_ms
    then = Snapshot(at_ms, with_isr(snapshots.shown(HttpRequest()).cluster, isr, alive), at_ms)
    monkeypatch.setattr(snapshots, "past", lambda at_ms: then)
    change_cluster(monkeypatch, lambda cluster: with_isr(cluster, ALL, ALL))
    page, short_form = post.traces()
    assert "1, 2, 3" not in page + short_form
    assert ("in sync: 1, 3." in page) == ("brokers 1, 3" in short_form) == is_shown
    assert ("no record of which brokers" in page) != is_shown


@pytest.mark.full
@pytest.mark.parametrize(
    ("read_from", "expected"),
    [(0, "Consumed"), (1, PASSED), (None, PASSED)],
    ids=["read", "began after it", "reset, skipped or another client"],
)
def test_only_a_groups_own_word_counts_as_consumed(read_from: int | None, expected: str, post: Post, log: Any) -> None:
    """`read_from` counts from the post's offset."""
    log.commit("billing", "article-topic", post.offset + 2, None if read_from is None else post.offset + read_from)
    for trace in post.traces():
        assert f"Group billing {expected}" in trace


def test_a_record_that_took_over_a_read_offset_is_not_consumed(log: Any, guest: Visitor, services: BoardServices) -> None:
    """This is the state after a log went back, until the worker notices that."""
    log.commit("ahead", "article-topic", 1_000_000, read_from=0)
    time.sleep(0.005)  # The record must be younger than the commit, and timestamps count milliseconds.
    for trace in Post(log, guest, services).traces():
        assert f"Group ahead {PASSED}" in trace


def test_a_later_reading_does_not_count_at_an_earlier_time(post: Post, log: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    log.commit("late", "article-topic", post.offset + 1)
    after_reset = snapshots.shown(HttpRequest())
    log.commit("late", "article-topic", post.offset + 1, read_from=0)
    monkeypatch.setattr(snapshots, "shown", lambda request: after_reset)
    monkeypatch.setattr(snapshots, "past", lambda at_ms: after_reset)
    for trace in post.traces(f"&at={after_reset.at_ms}"):
        assert f"Group late {PASSED}" in trace


def test_silent_brokers_are_not_taken_for_a_partition_without_a_leader(
    post: Post, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    change_cluster(monkeypatch, lambda cluster: Cluster())
    assert "The brokers did not respond in time." in post.traces()[0]
    services.events = [services.events[0] | {"sent_at": None}]
    assert "stays in the outbox until the brokers acknowledge it" in post.traces()[0]


def test_a_dead_letter_is_open_at_the_times_before_it_was_dropped(
    log: Any, join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch
) -> None:
    staff = join("cheolsu", is_staff=True, language="en")
    log.commit("read-view", "article-topic", 0)
    letter = f"article-topic.read-view.dlt/0/{log.write('article-topic.read-view.dlt', b'{}')}"
    before_drop = snapshots.shown(HttpRequest())
    assert staff.post(f"/console/dead-letters/{letter}", "/console/dead-letters", action="drop").status == 303
    monkeypatch.setattr(snapshots, "shown", lambda request: before_drop)
    assert "Dead letters 0" in staff.get("/console/groups/read-view").text
    assert "Dead letters 1" in staff.get(f"/console/groups/read-view?at={before_drop.at_ms}").text


def test_a_topic_of_the_past_names_its_time_and_what_is_of_now(post: Post, guest: Visitor) -> None:
    note = "The sizes and the settings are those of now."
    assert note in guest.get("/console/topics/article-topic?at=-1000").text
    assert note not in guest.get("/console/topics/article-topic").text
    assert 'data-key="later"' in guest.get("/console/topics?at=-1000").html
