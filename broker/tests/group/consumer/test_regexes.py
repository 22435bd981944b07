"""Tests of regex subscriptions in consumer groups: when they are resolved, what is written, and that matching never blocks.

To resolve a regex is to match it against all topic names. That happens at most once per `MIN_INTERVAL_MS` (a second). A member
that waits for the result is told the short heartbeat interval `WAITING_INTERVAL_MS`.

`written(first_batch)` lists Kafka's record types in each batch of the log, negative for a tombstone: 3 = group epoch, 5 = member,
6 = target assignment epoch, 7 = a member's target assignment, 8 = a member's current assignment, 16 = resolved regex.
"""

from dataclasses import replace
from typing import Any
from uuid import UUID

import pytest
from tinykraft.group.consumer.heartbeat import WAITING_INTERVAL_MS, check_heartbeat
from tinykraft.group.consumer.regexes import MIN_INTERVAL_MS
from tinykraft.metadata.image import TopicImage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

from .scene import CLIENT, Scene, T, U, partitions

V = UUID(int=3)  # The id of a third topic.


def join(scene: Scene, member_id: str, regex: str) -> Any:
    return scene.join(member_id, subscribed_topic_names=[], subscribed_topic_regex=regex)


def beat_later(scene: Scene, milliseconds: int = MIN_INTERVAL_MS, hidden: str = "") -> set[UUID]:
    """Wait, send a heartbeat of "a" and return its assigned topics. It is not authorized to describe the topic `hidden`."""
    scene.wait(milliseconds)
    request = ConsumerGroupHeartbeatRequest(group_id="g", member_id="a", member_epoch=scene.group.members["a"].epoch)
    request.topic_partitions = []
    scene.coordinator.heartbeats.handle(request, CLIENT, lambda response: None, lambda topic: topic != hidden)
    return set(scene.group.members["a"].assigned)


def many_topics(scene: Scene) -> None:
    """Add so many topics that matching must continue in the background."""
    more = {f"{'x' * 40}{number}": TopicImage("", UUID(int=100 + number), {}) for number in range(2000)}
    scene.image = replace(scene.image, topics={**more, **scene.image.topics})


def test_with_few_topics_the_join_response_has_the_assignment() -> None:
    scene = Scene()
    joined = join(scene, "a", "[s-t]")
    assert (joined.member_epoch, partitions(joined), partitions(joined, U)) == (2, {0, 1, 2, 3}, set())
    assert scene.manager.rebalances == {"consumer": 1}
    assert scene.written() == [[3], [5], [16, 3], [7, 6], [8]]
    assert scene.group.is_subscribed_to("t")


def test_created_and_deleted_topics_are_matched_after_a_minimum_interval() -> None:
    scene = Scene()
    join(scene, "a", "t.*")
    scene.topic("tv", V, 1)
    assert beat_later(scene, MIN_INTERVAL_MS - 1) == {T}
    assert beat_later(scene, 1) == {T, V}
    scene.topic("t", T, 0)
    assert (beat_later(scene), scene.group.resolved_regexes["t.*"].topics) == ({V}, {"tv"})
    before = len(scene.log.batches)
    scene.topic("other", UUID(int=4), 1)
    assert (beat_later(scene), scene.written(before)) == ({V}, [])


def test_authorization_is_rechecked_on_acl_changes_and_after_the_refresh_interval() -> None:
    scene = Scene(group_consumer_regex_refresh_interval_ms="10000")
    join(scene, "a", ".")
    assert beat_later(scene, 9999, hidden="u") == {T, U}
    assert beat_later(scene, 1, hidden="u") == {T}
    scene.image = replace(scene.image, offset=scene.image.offset + 1, acls={V: None})
    assert beat_later(scene) == {T, U}


def test_new_coordinator_loads_the_matches_and_finds_new_topics() -> None:
    scene = Scene()
    join(scene, "a", "t.*")
    scene.topic("tv", V, 1)
    scene.load()
    assert scene.group.subscribed_topics == {"t"}
    assert beat_later(scene, 0) == {T, V}


def test_record_of_a_pattern_is_deleted_when_its_last_member_leaves() -> None:
    scene = Scene()
    join(scene, "a", "t")
    assert join(scene, "b", "t").member_epoch == 3
    scene.beat("a", -1)
    scene.beat("b", -1)
    assert scene.written()[-2:] == [[-8, -7, -5, 3], [-8, -7, -5, -16, 3]]


def test_a_member_whose_new_pattern_matches_nothing_leaves_its_partitions_to_the_others() -> None:
    scene = Scene()
    join(scene, "a", "t")
    scene.join("b")
    scene.wait(MIN_INTERVAL_MS)
    scene.beat("a", 2, set(), subscribed_topic_regex="nothing")
    assert partitions(scene.beat("b", 3)) == {0, 1, 2, 3}


def test_many_topics_are_matched_in_the_background_without_catastrophic_backtracking() -> None:
    scene = Scene()
    many_topics(scene)
    joined = join(scene, "a", "(x+x+)+y|t")
    assert (partitions(joined), joined.heartbeat_interval_ms, scene.group.is_matching) == (set(), WAITING_INTERVAL_MS, True)
    assert beat_later(scene, WAITING_INTERVAL_MS) == {T}


def test_nothing_is_written_for_a_member_that_has_left_meanwhile() -> None:
    scene = Scene()
    many_topics(scene)
    join(scene, "a", ".*")
    scene.beat("a", -1)
    before = len(scene.log.batches)
    scene.wait(MIN_INTERVAL_MS)
    assert (scene.written(before), scene.group.is_matching) == ([], False)


def test_a_stored_pattern_that_only_kafka_understands_matches_nothing(caplog: pytest.LogCaptureFixture) -> None:
    scene = Scene()
    assert partitions(join(scene, "a", "(a{100}){100}|t")) == set()
    assert "matches no topic" in caplog.text


@pytest.mark.parametrize(("regex", "why"), [("(a", "a ) is missing"), ("a" * 30_000, "more than 2000")], ids=["open", "long"])
def test_an_invalid_pattern_is_refused_with_the_reason(regex: str, why: str) -> None:
    request = ConsumerGroupHeartbeatRequest(
        group_id="g", member_id="a", rebalance_timeout_ms=1, topic_partitions=[], subscribed_topic_regex=regex
    )
    with pytest.raises(KafkaError) as refused:
        check_heartbeat(request, 1, ["uniform"])
    assert refused.value.code is ErrorCode.INVALID_REGULAR_EXPRESSION
    assert why in refused.value.message[:1000]


def test_a_new_pattern_is_checked_after_the_member() -> None:
    scene = Scene()
    epoch = scene.join("a").member_epoch
    codes = [scene.beat(member, epoch, subscribed_topic_regex="(").error_code for member in "ab"]
    assert codes == [ErrorCode.INVALID_REGULAR_EXPRESSION, ErrorCode.UNKNOWN_MEMBER_ID]


def test_matches_that_could_not_be_written_are_matched_again_after_a_second(caplog: pytest.LogCaptureFixture) -> None:
    scene = Scene()
    join(scene, "a", "t.*")
    scene.topic("t2", V, 1)
    with scene.outage():
        assert beat_later(scene) == {T}
    assert caplog.messages == ["failed to write the 2 topics of 't.*' for group 'g': COORDINATOR_NOT_AVAILABLE"]
    assert [beat_later(scene, waited_ms) for waited_ms in (MIN_INTERVAL_MS - 1, 1)] == [{T}, {T, V}]


def test_a_second_pattern_is_matched_after_a_second_and_forgotten_with_its_member() -> None:
    scene = Scene()
    scene.wait(5000)
    join(scene, "a", "t")
    assert join(scene, "b", "u").heartbeat_interval_ms == WAITING_INTERVAL_MS
    beat_later(scene)
    scene.wait(0)
    assert (scene.group.subscribed_topics, scene.manager.rebalances) == ({"t", "u"}, {"consumer": 2})
    assert (beat_later(scene, 0), scene.group.epoch) == ({T}, 3), "the topic hash stored with the matches causes no further epoch"
    scene.beat("b", -1)
    assert (list(scene.group.resolved_regexes), scene.group.subscribed_topics) == (["t"], {"t"})
