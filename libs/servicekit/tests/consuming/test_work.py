"""Holds what an event costs a consumer: its offset commits, its requests for metadata, and its round trips to Valkey."""

import pytest
from event_histories import posts
from redis.connection import AbstractConnection
from servicekit.consuming import continuity
from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.positions import Step
from servicekit.consuming.runner import GroupConsumer
from servicekit.consuming.topics import Topics
from servicekit.inbox.handling import Inbox
from statements import statements_of
from waiting import wait_until

FOREVER_MS = 10**12


def send_one_by_one(kafka, topic, has_arrived) -> None:
    for event in posts(1):
        kafka.send(topic, event)
        wait_until(lambda event=event: has_arrived(event), "the event's effect")


@pytest.mark.ci
def test_events_within_the_interval_are_committed_at_the_revocation(kafka, topic, name, diary, running, settings) -> None:
    settings.KAFKA_COMMIT_INTERVAL_MS = FOREVER_MS
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        wait_until(lambda: diary.store.positions([(topic, 0)]) == {(topic, 0): 0}, "the assignment")
        wait_until(lambda: len(kafka.committed(name)) == 3, "the commit after the assignment")
        send_one_by_one(kafka, topic, lambda event: event.id in diary.events(event.subject))
        assert sum(kafka.committed(name).values()) == 0
    assert kafka.committed(name) == kafka.ends(topic)


class Commits:
    """Stands in for Kafka's consumer and for the clock."""

    def __init__(self) -> None:
        self.now, self.times = 1000.5, []

    def monotonic(self) -> float:
        return self.now

    def commit(self, offsets, asynchronous) -> None:
        self.times.append(self.now)


def test_the_first_event_after_a_quiet_time_is_committed_at_once_and_later_ones_every_two_seconds(monkeypatch) -> None:
    monkeypatch.setattr("servicekit.consuming.commits.time", commits := Commits())
    positions, partition = {}, ("topic", 0)
    offset_commits = OffsetCommits(positions, {})
    for offset, commits.now in enumerate((1000.5, 1001.0, 1001.5, 1002.0, 1002.5, 1003.9, 1004.0, 1009.3, 1009.4, 1009.5)):
        positions[partition] = offset
        offset_commits.add(partition)
        if commits.now == 1009.5:
            offset_commits.add_urgent([partition])  # As after a seek.
        offset_commits.commit(commits)
        offset_commits.on_commit(None, [])
    assert commits.times == [1000.5, 1002.0, 1004.0, 1009.3, 1009.5]


def test_an_event_takes_three_round_trips_to_valkey(diary, monkeypatch) -> None:
    diary.store.begin([("topic", 0)])
    sent, send = [], AbstractConnection.send_packed_command
    monkeypatch.setattr(AbstractConnection, "send_packed_command", lambda *given, **named: sent.append(send(*given, **named)))
    diary.apply(Step("topic", 0, 0, 1), posts()[0])
    assert len(sent) == 3


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_statements_of_the_inbox_for_an_event(database) -> None:
    event = posts()[0]
    inbox = Inbox({event.type: [lambda event: None]})
    inbox.store.begin([("topic", 0)])
    sent = statements_of(lambda: inbox.apply(Step("topic", 0, 0, 1), event))
    assert [statement.split()[0] for statement in sent] == ["BEGIN", "UPDATE", "INSERT", "SELECT", "COMMIT"]


@pytest.mark.full
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("starts_over", [True, False])
def test_only_a_store_that_starts_over_applies_records_without_asking_for_the_topics_id(
    kafka, topic, name, running, database, monkeypatch, starts_over: bool
) -> None:
    monkeypatch.setattr(continuity, "IDLE_SECONDS", continuity.time.monotonic())  # Only the assignment's check is due.
    described, describe, handled = [], Topics.describe, []
    monkeypatch.setattr(Topics, "describe", lambda *given: described.append(given) or describe(*given))
    inbox = Inbox({event.type: [lambda event: handled.append(event.id)] for event in posts(1)})
    if starts_over:
        inbox.store.start_over = lambda: None
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], inbox)):
        send_one_by_one(kafka, topic, lambda event: event.id in handled)
    assert len(described) == 1 if starts_over else len(described) >= len(handled) > 1
