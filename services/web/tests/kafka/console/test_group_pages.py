"""The pages about consumer groups, for snapshots that a test builds: wording, order, patterns, failed queries and links."""

import html
import re
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from urllib.parse import urljoin

import pytest
from board_web.base import deployment
from board_web.forum.pages.management.commands import messages
from board_web.kafka.console import group_paths, group_status, snapshots
from board_web.kafka.console.snapshots import Snapshot, TimedChange
from board_web.kafka.console.templatetags.progress import explanation
from django.utils import translation
from page_visitor import Visitor
from tinykraft_cluster import wording
from tinykraft_cluster.changes import MemberJoined
from tinykraft_cluster.monitor.selection import GroupFilter
from tinykraft_cluster.progress import Cause, Progress, Status
from tinykraft_cluster.values import STREAMS, Broker, Cluster, Group, Member, Partition, Position

pytestmark = pytest.mark.ci
PLACEHOLDER = re.compile(r"%\(\w+\)s")
AWKWARD_IDS = [".", "..", "", "a/../b", "/a//b/", "two\nlines", "end\n", "~2e", "~x", "%2e%2e", "a/b c?#", "주문"]
Show = Callable[..., None]


def group(name: str, *, log_end: int | None = 9, is_live: bool = False, **fields: Any) -> Group:
    members = (Member("m", "client", "/host", (("orders", 0),)),) if is_live else ()
    position = Position(name, "orders", 0, 4, log_end, "m" if is_live else None)
    return Group(name, "Stable" if is_live else "Empty", 1, members, (position,), **fields)


@pytest.fixture
def show(guest: Visitor, monkeypatch: pytest.MonkeyPatch, settings: Any) -> Show:
    """Return a function that makes the pages show these groups, in English."""
    settings.MODE = "learner"
    guest.client.cookies["language"] = "en"

    def show(*groups: Group, **fields: Any) -> None:
        now_ms = int(time.time() * 1000)
        cluster = Cluster(
            brokers={1: Broker(1, "localhost", 1, fenced=False, answers=True)},
            partitions={("orders", 0): Partition("orders", 0, 1, 0, (1,), (1,), log_start=0, log_end=9)},
            groups={group.group_id: group for group in groups},
            groups_complete=True,
            **fields,
        )
        changes = tuple(TimedChange(now_ms, MemberJoined(group.group_id, "m")) for group in groups)
        monkeypatch.setattr(snapshots, "shown", lambda request: Snapshot(now_ms, cluster, now_ms, changes))

    return show


def source(visitor: Visitor, path: str) -> str:
    return visitor.client.get(path).content.decode()


def group_links(page: str) -> list[str]:
    return [html.unescape(link) for link in re.findall(r'href="(/console/groups/[^"]*)"', page)]


@pytest.mark.full
def test_every_text_of_the_library_is_translated_with_its_placeholders() -> None:
    catalog = messages.updated("ko")
    progresses = [Progress(status, 5, cause=cause) for status in Status for cause in (None, *Cause)]
    sentences = {sentence.template for progress in progresses for sentence in wording.explain(group("a"), progress)}
    assert {*sentences, *wording.STATUS_LABELS.values(), *wording.CAUSE_LABELS.values()} <= {message.id for message in catalog}
    for message in catalog:
        if "python-format" in message.flags and not message.pluralizable:
            assert {*PLACEHOLDER.findall(message.string)} == {*PLACEHOLDER.findall(message.id)}, message.id


@pytest.mark.parametrize(("language", "parts"), [("en", ("5 min", "31 times")), ("ko", ("5분", "31번"))])
def test_crash_loop_says_how_long_and_how_often_and_links_to_the_record(language: str, parts: tuple[str, ...]) -> None:
    looping = group("billing")
    progress = Progress(Status.STUCK, 5, cause=Cause.CRASH_LOOP, cause_at=looping.positions[0], waited_seconds=300, restarts=31)
    with translation.override(language):
        text = explanation(looping, progress)
    assert all(part in text for part in (*parts, '<a href="/console/topics/orders/0/4">orders-0'))


@pytest.mark.parametrize("field", ["deleted_unread", "lost", "replayed"])
def test_explanation_has_a_singular_for_one_record(field: str) -> None:
    with translation.override("en"):
        one, two = (explanation(group("a"), Progress(Status.UNKNOWN, 5, **{field: count})) for count in (1, 2))
    assert re.search(r"\b1 record\b", one) and "2 records" in two


def test_name_in_a_sentence_stays_text() -> None:
    progress = Progress(Status.UNKNOWN, None, cause=Cause.TOPIC_MISSING, missing_topics=("<b>%s",))
    assert "&lt;b&gt;%s" in explanation(group("a"), progress)


def test_live_group_in_trouble_stands_above_abandoned_groups(guest: Visitor, show: Show) -> None:
    show(*(group(f"abandoned-{number}") for number in range(11)), group("live", log_end=None, is_live=True))
    for path in ("/console", "/console/groups"):
        assert group_links(source(guest, path))[0] == "/console/groups/live"
    assert '<th scope="col"><a href="/console/groups/live">' in source(guest, "/console")


def test_topic_that_a_group_has_left_adds_no_lag_in_the_list(guest: Visitor, show: Show) -> None:
    moved = group("moved", is_live=True, subscribed_topics=("orders",))
    show(replace(moved, positions=(*moved.positions, Position("moved", "old", 0, 0, 700))))
    [summary] = guest.client.get("/console/groups").context["groups"]
    assert summary.lag == 5


@pytest.mark.parametrize(("log_end", "words"), [(5, "1 record behind"), (6, "2 records behind")])
def test_topic_page_has_a_singular_for_the_lag(guest: Visitor, show: Show, log_end: int, words: str) -> None:
    show(group("billing", log_end=log_end))
    assert words in source(guest, "/console/topics/orders")


def test_streams_group_is_listed_and_opens(guest: Visitor, show: Show) -> None:
    show(group("word-count", is_live=True, type=STREAMS, epoch=3))
    assert ">streams<" in source(guest, "/console/groups")
    assert "orders-0" in source(guest, "/console/groups/word-count")


@pytest.mark.parametrize("path", ["/console", "/console/groups", "/console/topics/orders", "/v1/console/groups"])
def test_patterns_choose_the_groups(guest: Visitor, show: Show, settings: Any, path: str) -> None:
    settings.CONSOLE_GROUPS = GroupFilter.of(["shop-.*"], [".*-retry"])
    show(group("shop-orders"), group("shop-retry"), group("stranger"))
    page = source(guest, path)
    assert "shop-orders" in page and "shop-retry" not in page and "stranger" not in page


def test_left_out_groups_are_counted_and_still_open(guest: Visitor, show: Show, settings: Any) -> None:
    settings.CONSOLE_GROUPS = GroupFilter.of(ignore=["a|b"])
    show(group("a"), group("b"), group("c"))
    assert "2 groups are left out" in source(guest, "/console/groups")
    assert guest.get("/console/groups/a").status == 200


def test_bad_pattern_names_its_variable(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("BOARD_IGNORE_GROUPS", "orders-*")
    with pytest.raises(SystemExit):
        deployment.group_filter()
    assert re.search(r"BOARD_IGNORE_GROUPS.*write \.\* for any text", capsys.readouterr().err)


@pytest.mark.parametrize("path", ["/console", "/console/groups", "/console/groups/a", "/v1/console/groups"])
def test_failed_query_is_shown_with_its_reason(guest: Visitor, show: Show, path: str) -> None:
    show(group("a"), failures=("Broker 1 lacks OffsetFetch",))
    assert "Broker 1 lacks OffsetFetch" in source(guest, path)


def test_outage_is_the_error_of_a_poll() -> None:
    assert group_status.poll_of(Snapshot(0, Cluster(failures=("connection refused",)))).error == "connection refused"


def test_cluster_with_zookeeper_has_no_missing_controller(guest: Visitor, show: Show) -> None:
    show(has_quorum=False)
    assert "The replicas of all partitions are in sync." in source(guest, "/console")
    assert "ZooKeeper" in source(guest, "/console/quorum")


@pytest.mark.full
@pytest.mark.parametrize("name", AWKWARD_IDS)
def test_every_link_to_a_group_opens_it(guest: Visitor, show: Show, name: str) -> None:
    show(group(name))
    pages = [source(guest, path) for path in ("/console", "/console/groups", "/console/topics/orders")]
    (link,) = {link for page in pages for link in group_links(page)}
    # `urljoin` resolves dot segments, as a browser does.
    assert guest.client.get(urljoin("/", link)).context["group"].group_id == name


def test_text_that_is_no_encoded_id_is_an_id() -> None:
    assert [group_paths.from_path(text) for text in ("~x", "~61", "2e", "~ff")] == ["~x", "~61", "2e", "~ff"]
