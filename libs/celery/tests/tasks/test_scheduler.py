"""Tests delayed tasks: the election of the worker that sends them when they are due, and that they arrive once and not early.

The delayed topic also has "offloaded" tasks: backup copies of running tasks, which are due when their worker's lease expires.

A worker claims the role of sender by writing a record with the key OWNER and the offset up to which it has read (`seen`). It wins
for LEASE_S if no other claim or release lies in between. `Outgoing(key, value, headers)` is a record to write, and a tombstone if
it has only a key.
"""

import time
from datetime import UTC, datetime, timedelta

import pytest
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.tasks import records
from tinykraft_celery.tasks.scheduler import LEASE_S, Election
from tinykraft_wire.record.records import Record


def owners(*written):
    """Return the elected sender after each record. A record is a claim (worker, offset read so far), or None for a release."""
    election, found = Election(), []
    for offset, claim in enumerate(written):
        record = Record(offset, 0, records.OWNER, claim and claim[0], records.headers(seen=claim[1]) if claim else ())
        election.take(record, now=0, wall_time=0)
        found.append(election.owner)
    return found


def test_first_of_concurrent_claims_wins():
    assert owners((b"a", 0), (b"b", 0), None, (b"c", 0), (b"b", 4)) == [b"a", b"a", None, None, b"b"]


def test_outdated_claim_is_ignored():
    """The first claim has timestamp 0 and is read an hour later, so it has expired (`until`). The second is new."""
    election = Election()
    election.take(Record(0, 0, records.OWNER, b"a"), now=7, wall_time=3600)
    assert election.until == 0
    election.take(Record(1, 3_600_000, records.OWNER, b"b", records.headers(seen=1)), now=7, wall_time=3600)
    assert (election.owner, election.until) == (b"b", 7 + LEASE_S)


@pytest.mark.full
def test_delayed_tasks_reach_one_of_several_consumers_once_and_not_early(project):
    consumers = [project.consume(prefetch=300) for _ in range(3)]
    project.send("work", "next year", eta=datetime.now(UTC) + timedelta(days=365))
    for number in range(250):
        project.send("work", number, countdown=1.2 + number % 5 / 10)
    came = []
    while len(came) < 250:
        for consumer in consumers:
            for message in consumer.drain(0):
                assert datetime.fromisoformat(message.headers["eta"]).timestamp() < time.time() + 1
            came += consumer.finish(len(consumer.messages))
        time.sleep(0.01)
    project.wait_for_counts(delayed=1)
    assert sorted(came) == list(range(250))


def come_due_behind_a_backlog(project, **options):
    """Let a delayed task become due behind 30 waiting ones, and return the order in which a consumer gets them."""
    for number in range(30):
        project.send("work", number, **options)
    consumer = project.consume()
    held = consumer.take()
    project.send("work", "due", countdown=1.2)
    project.wait_for_counts(waiting=30, held=1)
    held.ack()
    return consumer.finish(30)


@pytest.mark.full
@pytest.mark.parametrize("priority", [0, 9])
def test_a_task_that_is_due_goes_ahead_of_the_backlog(project, priority):
    # The consumer may have prefetched one, and a broker may answer a short fetch with nothing.
    assert come_due_behind_a_backlog(project, priority=priority).index("due") < 4


@pytest.mark.full
def test_a_task_that_is_due_goes_to_the_end_when_its_topic_cannot_be_created(make_project, bootstrap, caplog):
    older = make_project(bootstrap, priorities=False)
    older.queue.create()
    assert come_due_behind_a_backlog(make_project(bootstrap, namespace=older.namespace, create=False))[-1] == "due"
    assert "go to the end of their queue" in caplog.text and "URL create" in caplog.text


def test_offloaded_task_is_due_when_the_lease_of_its_worker_expires():
    lease = records.new_key(records.HELD)  # A record with a HELD key is a worker's lease.
    offloaded, without_lease = records.offload_key(lease), records.new_key(records.OFFLOADED)
    # An Entry is (offset, due time, retries, held).
    rows = {key: records.Entry(0, due, 0, 0) for key, due in ((offloaded, 10), (without_lease, 20), (lease, 30))}
    assert (records.due_time(rows, offloaded), records.due_time(rows, without_lease)) == (30, 20)
    del rows[lease]
    assert records.due_time(rows, offloaded) == 10


@pytest.mark.ci
def test_only_offloaded_tasks_without_a_valid_lease_are_sent(project):
    project.send("work", "offloaded", countdown=3600)
    project.wait_for_counts(delayed=1)
    (task,) = project.queue._delayed.look_up([0])
    alive, dead = records.new_key(records.HELD), records.new_key(records.HELD)
    # Delete the task, and write three offloaded copies: with a valid lease, with a missing lease, and in the old format.
    written = [
        Outgoing(task.key),
        Outgoing(alive, b"", records.headers(due=int(time.time() + 3600) * 1000)),
        *(Outgoing(records.offload_key(lease), task.value, records.headers(until=1)) for lease in (alive, dead)),
        # Earlier releases renewed each offloaded task by itself.
        Outgoing(records.new_key(records.OFFLOADED), task.value, records.headers(due=1)),
    ]
    Producer(project.cluster).send(project.queue.topics.delayed, written)
    assert project.consume().finish(2) == ["offloaded", "offloaded"]
    project.wait_for_counts(held=1)


@pytest.mark.full
def test_claim_of_a_dead_worker_expires(project, monkeypatch):
    monkeypatch.setattr("tinykraft_celery.tasks.scheduler.LEASE_S", 2)
    project.send("work", "late", countdown=3600)
    project.wait_for_counts(delayed=1)
    (task,) = project.queue._delayed.look_up([0])
    claim, due = Outgoing(records.OWNER, b"dead", records.headers(seen=1)), Outgoing(task.key, task.value, records.headers(due=1))
    Producer(project.cluster).send(project.queue.topics.delayed, [claim, due])
    claimed_at = time.monotonic()
    assert project.consume().finish(1) == ["late"]
    assert time.monotonic() - claimed_at >= 2


@pytest.mark.ci
def test_a_task_that_becomes_due_during_a_count_is_counted(project, monkeypatch):
    project.send("work", "later", countdown=3600)
    project.wait_for_counts(delayed=1)
    (key,), read = project.queue._delayed.rows, project.queue._read

    def move_then_read(table):
        monkeypatch.setattr(project.queue, "_read", read)
        project.send("work", "later")
        Producer(project.cluster).send(project.queue.topics.delayed, [Outgoing(key)])
        read(table)

    monkeypatch.setattr(project.queue, "_read", move_then_read)
    assert project.queue.counts() == (1, 0, 0, 0, 0)  # Waiting, held, delayed, retried, dead.
