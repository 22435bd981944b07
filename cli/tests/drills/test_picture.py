"""Tests of the events from which a page draws the timeline of a drill (failure experiment).

A period begins with an event that has a label, and ends with one of the same kind that has none.
"""

from dataclasses import replace

import pytest
from board_cli.drills import labels, observers, step_events, texts
from board_cli.drills.drill import TOPIC
from board_cli.drills.picture import Counter, Picture
from board_lessons.events import Event, Kind, Lane, Role
from tinykraft_cluster.values import Cluster, Group, Member

from .fakes import snapshot


@pytest.fixture
def drawn() -> list[Event]:
    return []


@pytest.fixture
def picture(drawn: list[Event]) -> Picture:
    return Picture(drawn.extend)


def labelled(events: list[Event]) -> list[tuple[str, str]]:
    """Return the lane and the English label of the events that have one, and forget all events."""
    found = [(event.lane.name, event.label.en) for event in events if event.label is not None]
    events.clear()
    return found


def with_epoch(cluster: Cluster, epoch: int) -> Cluster:
    return replace(cluster, partitions={key: replace(value, leader_epoch=epoch) for key, value in cluster.partitions.items()})


def test_roles_are_drawn_when_they_change_and_not_from_stale_metadata(picture: Picture, drawn: list[Event]) -> None:
    picture.follow(observers.roles(TOPIC, 0), observers.offline)
    picture.see(snapshot(1))
    assert labelled(drawn) == [("1", "leader"), ("2", "follower"), ("3", "follower")]
    picture.see(snapshot(1))
    picture.see(Cluster())
    assert drawn == []
    picture.see(with_epoch(snapshot(2, (2, 3), (2, 3)), 1))
    assert labelled(drawn) == [("1", "out of the ISR"), ("2", "leader"), ("1", "offline")]
    picture.see(snapshot(1, alive=(2, 3)))
    assert drawn == []


@pytest.mark.parametrize(("hangs", "expected"), [(True, []), (False, [("1", "offline")])])
def test_broker_that_only_times_out_is_not_drawn_as_offline(hangs: bool, expected: list[tuple[str, str]]) -> None:
    healthy = snapshot(1)
    slow = replace(healthy, brokers={**healthy.brokers, 1: replace(healthy.brokers[1], answers=False, hangs=hangs)})
    assert labelled(list(observers.offline(slow))) == expected


def test_restarted_consumer_has_no_partition_until_its_dead_member_is_replaced(picture: Picture, drawn: list[Event]) -> None:
    def group_with(member_id: str) -> Cluster:
        return Cluster(groups={"popular": Group("popular", "Stable", 1, (Member(member_id, "", "", ((TOPIC, 0), ("b", 0))),))})

    picture.follow(observers.owners(picture, "popular", TOPIC))
    for text in (texts.KILL, texts.START):
        picture.see(group_with("old"))
        picture.draw(*step_events.of_step(text, {"name": "popular worker"}))
    picture.see(group_with("old"))
    picture.see(group_with("new"))
    expected = ["article-topic-0", "killed", "started", "no partition", "article-topic-0"]
    assert labelled(drawn) == [("popular", label) for label in expected]


@pytest.mark.parametrize(
    ("name", "lane"),
    [
        ("broker-2", Lane(Role.BROKER, "2")),
        *((name, Lane(Role.GROUP, "popular")) for name in ("popular", "popular worker", "popular-worker")),
        ("drill-worker", Lane(Role.PRODUCER, "drill-worker")),
        ("worker-1", Lane(Role.CONSUMER, "worker-1")),
    ],
)
def test_killed_process_is_drawn_in_its_lane(name: str, lane: Lane) -> None:
    assert step_events.of_step(texts.KILL, {"name": name}) == [Event(lane, Kind.DOWN, labels.KILLED)]


@pytest.mark.parametrize(("is_due", "expected"), [(True, [3, None, 0, None, 4]), (False, [3, None, None, 4])])
def test_counter_is_drawn_as_increases_before_each_event(
    picture: Picture, drawn: list[Event], is_due: bool, expected: list[int | None]
) -> None:
    mark, total = Event(step_events.ARTICLE, Kind.WRITE, labels.POST), 0
    picture.count(Counter(mark, lambda: total, lambda: is_due))
    total = 3
    picture.draw(mark)
    picture.draw(mark)
    total = 7
    picture.count()
    assert [event.count for event in drawn] == expected
