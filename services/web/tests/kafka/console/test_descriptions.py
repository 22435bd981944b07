"""Tests of the sentences and times with which the console describes changes of the Kafka cluster.

`next_snapshot(previous, time in ms, cluster)` records what has changed, with None for a cluster that did not respond. A
`TimedChange(time in ms, change, count)` stands for `count` similar changes. Times are shown in Seoul's zone, so 14,200 ms is
09:00:14.2 KST.
"""

from typing import Any

import pytest
from board_web.kafka.console.descriptions import LINES_MAX, elections, lines, sentence, trouble
from board_web.kafka.console.history import next_snapshot
from board_web.kafka.console.snapshots import Snapshot, TimedChange
from board_web.kafka.console.templatetags.log import moment
from django.utils.translation import override
from tinykraft_cluster.changes import (
    BrokerStopped,
    Change,
    ControllerChanged,
    IsrChanged,
    LeaderChanged,
    MemberLeft,
    PartitionCreated,
)
from tinykraft_cluster.values import Broker, Cluster, Member, Partition, Quorum


@pytest.mark.parametrize(
    ("change", "count", "korean", "english"),
    [
        (BrokerStopped(2), 1, "브로커 2 꺼짐", "Broker 2 is down"),
        (BrokerStopped(2, hangs=True), 1, "브로커 2 응답 없음", "Broker 2 is not responding"),
        # Topic, partition, old and new leader, old and new epoch.
        (LeaderChanged("orders", 1, 2, 3, 5, 6), 1, "orders-1 리더 2 → 3, 에포크 5 → 6", "orders-1 leader 2 → 3, epoch 5 → 6"),
        (LeaderChanged("orders", 1, 0, None, 5, 6), 9, "리더 0 → – (파티션 9개)", "leader 0 → – (9 partitions)"),
        # Topic, partition, the brokers that left, and those that joined.
        (IsrChanged("orders", 1, (2,), ()), 6, "ISR에서 빠짐: 2 (파티션 6개)", "left the ISR: 2 (6 partitions)"),
        (PartitionCreated("orders", 0), 3, "생성됨: orders (파티션 3개)", "created: orders (3 partitions)"),
        (MemberLeft("readers", Member("1", "x", "/")), 2, "readers: 컨슈머 2개 나감", "readers: consumers left: 2"),
    ],
)
def test_each_kind_of_change_has_a_korean_and_an_english_sentence(change: Change, count: int, korean: str, english: str) -> None:
    for language, text in (("ko", korean), ("en", english)):
        with override(language):
            assert sentence(TimedChange(0, change, count)) == text


def test_first_change_of_a_burst_shows_its_time_and_later_ones_the_delay(settings: Any) -> None:
    stopped = BrokerStopped(2)
    happenings = tuple(TimedChange(at_ms, stopped) for at_ms in (14_200, 14_500, 40_000))
    with override("en"):
        found = lines(Snapshot(50_000, Cluster(), recent_changes=happenings))
        assert [line.time for line in found] == ["09:00:14.2 KST", "+0.3 s", "09:00:40.0 KST"]
        assert found[1].at == "1970-01-01T09:00:14.500+09:00"
        # When the first change of a burst no longer fits, the first one that is shown has the time.
        many = tuple(TimedChange(14_200 + 400 * number, stopped) for number in range(LINES_MAX + 1))
        found = lines(Snapshot(50_000, Cluster(), recent_changes=many))
        assert [line.time for line in found[:3]] == ["09:00:14.6 KST", "+0.4 s", "+0.8 s"] and len(found) == LINES_MAX


def test_elections_are_listed_newest_first(settings: Any) -> None:
    # Old and new node, old and new epoch.
    changes = BrokerStopped(2), ControllerChanged(1, 3, 4, 5), ControllerChanged(3, 2, 5, 7)
    happenings = tuple(TimedChange(14_200 + 1000 * place, change) for place, change in enumerate(changes))
    with override("en"):
        assert [(line.time, line.text) for line in elections(Snapshot(50_000, Cluster(), recent_changes=happenings))] == [
            ("09:00:16.2 KST", "Controller 3 → 2, epoch 5 → 7"),
            ("09:00:15.2 KST", "Controller 1 → 3, epoch 4 → 5"),
        ]


def test_status_line_names_the_down_broker_and_how_fast_leaders_moved() -> None:
    def cluster(leader: int | None, alive: tuple[int, ...]) -> Cluster:
        brokers = {
            broker_id: Broker(broker_id, "localhost", broker_id, fenced=False, answers=broker_id in alive) for broker_id in (1, 2)
        }
        # Topic, index, leader, leader epoch, replicas, ISR.
        partitions = [Partition("orders", index, leader, leader or 1, (1, 2), alive, log_end=7) for index in range(4)]
        return Cluster("id", brokers, Quorum(2, 1, ()), {("orders", partition.index): partition for partition in partitions})

    snapshot = next_snapshot(None, 1000, cluster(1, (1, 2)))
    with override("en"):
        assert trouble(next_snapshot(None, 1000, None)) == "No broker has responded yet."
        assert trouble(snapshot) == ""
        snapshot = next_snapshot(snapshot, 1100, cluster(1, (2,)))
        assert trouble(snapshot) == "Broker 1 is down."
        snapshot = next_snapshot(snapshot, 1200, cluster(None, (2,)))
        assert trouble(snapshot) == "Broker 1 is down. 4 partitions have no leader."
        snapshot = next_snapshot(snapshot, 1400, cluster(2, (2,)))
        assert trouble(snapshot) == "Broker 1 is down. 4 partitions had a new leader within 0.3 s after the console noticed this."
        assert trouble(next_snapshot(snapshot, 1500, None)) == "No broker is responding. This is the cluster as of 09:00:01 KST."


@pytest.mark.parametrize(
    ("zone", "at", "shown"),
    [("Asia/Seoul", "09:00:14.250+09:00", "09:00:14.250 KST"), ("Europe/Berlin", "01:00:14.250+01:00", "01:00:14.250 CET")],
)
def test_the_time_of_a_record_names_its_zone(settings: Any, zone: str, at: str, shown: str) -> None:
    settings.TIME_ZONE = zone
    assert moment(14_250) == f'<time datetime="1970-01-01T{at}">1970-01-01 {shown}</time>'
