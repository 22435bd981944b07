"""A dead letter's record is handled again: once in effect, without moving the group, and never half."""

import pytest
from event_histories import History
from servicekit.consuming.dead_letters import dead_letter_topic
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.replaying import NoRecord, StillFails, replay
from servicekit.envelope import Envelope
from waiting import wait_until


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """A machine may be slow, and a broker that is silent is no part of most of these tests."""
    monkeypatch.setattr("servicekit.consuming.replaying.TIMEOUT_SECONDS", 60.0)


def broken(envelope: Envelope) -> None:
    raise ValueError("something is broken")


def letters(kafka, name: str) -> int:
    return sum(kafka.ends(dead_letter_topic(name, name)).values())


def place_of(kafka, name: str) -> int:
    """The partition that has records."""
    return next(number for (_, number), end in kafka.ends(name).items() if end)


@pytest.mark.full
def test_a_record_takes_effect_once_what_was_broken_is_mended(kafka, name, topic, diary, consumer, running) -> None:
    history = History("100")
    first, second = history.create(), history.like()
    with running(consumer):
        diary.before = broken
        kafka.send(topic, first)
        wait_until(lambda: letters(kafka, name) == 1, "a dead letter")
        partition = place_of(kafka, name)
        with pytest.raises(StillFails, match="something is broken"):
            replay(kafka.bootstrap_servers, diary, topic, partition, 0)
        assert diary.events("100") == []
        diary.before = lambda envelope: None
        assert replay(kafka.bootstrap_servers, diary, topic, partition, 0) == first
        assert diary.events("100") == [first.id]
        # The group continues where it was.
        kafka.send(topic, second)
        wait_until(lambda: diary.events("100") == [first.id, second.id], "the next event")
        assert diary.taken(topic) == 2
    assert letters(kafka, name) == 1
    assert kafka.committed(name)[topic, partition] == 2


def test_what_no_group_can_read_stays_a_dead_letter(kafka, topic, diary) -> None:
    kafka.send_raw(topic, b"no event", partition=1)
    with pytest.raises(StillFails, match="it is not JSON"):
        replay(kafka.bootstrap_servers, diary, topic, 1, 0)


@pytest.mark.parametrize("offset", [1, 7])
def test_a_record_that_does_not_exist(kafka, topic, diary, offset: int) -> None:
    kafka.send_raw(topic, b"no event", partition=1)
    with pytest.raises(NoRecord, match=f"{topic}-1"):
        replay(kafka.bootstrap_servers, diary, topic, 1, offset)


def test_a_partition_that_does_not_exist(kafka, topic, diary) -> None:
    with pytest.raises(NoRecord, match=f"{topic} has no partition 2747"):
        replay(kafka.bootstrap_servers, diary, topic, 2747, 0)


def test_without_an_answer_nobody_knows_whether_there_is_a_record(topic, diary, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("servicekit.consuming.replaying.TIMEOUT_SECONDS", 0.1)
    with pytest.raises(DependencyDown, match="cannot be read"):
        replay("127.0.0.1:1", diary, topic, 0, 0)
