"""Tests that the console gives no good news that it cannot know: each case has full ISRs and no lag in its metadata."""

import time

import pytest
from board_web.kafka.console import snapshot_store, snapshots, topic_pages
from page_visitor import Visitor
from tinykraft_cluster.values import Broker, Cluster, Group, Partition, Position, Quorum, Voter

pytestmark = pytest.mark.ci
QUORUM = Quorum(1, 1, tuple(Voter(node, 50, 0) for node in (1, 2, 3)))
# "All partitions are in sync", "not in sync: 0", "all in sync"; and "lag now: 0", "no lag".
IN_SYNC = ("모든 파티션의 복제본이 동기화되었습니다", "동기화 안 됨 0", "모두 동기화됨")
NO_LAG = ("지금 0", "· 랙 없음", "7 ✓")
UNCONFIRMED = "1,2,3 (확인 안 됨)"  # The ISR, "unconfirmed".


def pages(
    monkeypatch: pytest.MonkeyPatch,
    guest: Visitor,
    *,
    hung: tuple[int, ...] = (),
    quorum: Quorum | None = QUORUM,
    end: int | None = 7,
    age_ms: int = 0,
) -> str:
    """Store a snapshot, and return the text of the map, the list of topics and a topic's page."""
    brokers = {node: Broker(node, "host", 1, fenced=False, answers=node not in hung, hangs=node in hung) for node in (1, 2, 3)}
    partitions = {(name, 0): Partition(name, 0, 1, 1, (1, 2, 3), (1, 2, 3), (), 0, end) for name in ("article-topic", "folded")}
    groups = {"readers": Group("readers", "Stable", 1, (), (Position("readers", "article-topic", 0, 7, end),))}
    cluster = Cluster("id", brokers, quorum, partitions, groups, groups_complete=True)

    def newest(valkey: object) -> snapshot_store.Stored:
        at_ms = int(time.time() * 1000) - age_ms
        return snapshot_store.Stored(at_ms=at_ms, data=snapshots.encode(snapshots.Snapshot(at_ms, cluster, at_ms)))

    monkeypatch.setattr(snapshot_store, "newest", newest)
    monkeypatch.setattr(topic_pages, "ask_each", lambda cluster, requests: [])
    return " ".join(guest.get(f"/console{path}").text for path in ("", "/topics", "/topics/article-topic"))


def test_healthy_cluster_is_in_sync_without_lag(monkeypatch: pytest.MonkeyPatch, guest: Visitor) -> None:
    text = pages(monkeypatch, guest)
    assert [news for news in (*IN_SYNC, *NO_LAG) if news not in text] == [] and UNCONFIRMED not in text


@pytest.mark.parametrize(
    ("outage", "unknown"),
    [
        ({"hung": (2, 3), "quorum": None}, IN_SYNC),
        ({"hung": (3,)}, IN_SYNC),  # The controller has not noticed it yet.
        ({"quorum": None}, IN_SYNC),
        ({"end": None}, (*IN_SYNC, *NO_LAG)),
        ({"hung": (1, 2, 3)}, (*IN_SYNC, *NO_LAG)),
        ({"age_ms": 60_000}, (*IN_SYNC, *NO_LAG, "브로커 3/3", "쿼럼 3/3")),  # "Brokers", "quorum"
    ],
    ids=["two brokers", "a follower", "the quorum", "the leader", "all brokers", "an old snapshot"],
)
def test_what_is_not_confirmed_is_shown_as_unknown(
    monkeypatch: pytest.MonkeyPatch, guest: Visitor, outage: dict[str, object], unknown: tuple[str, ...]
) -> None:
    text = pages(monkeypatch, guest, **outage)
    assert [news for news in unknown if news in text] == []
    assert "동기화 안 됨 ?" in text and UNCONFIRMED in text
