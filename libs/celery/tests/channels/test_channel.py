"""Tests the Celery transport through kombu, against a real broker and with consumers in the test's own process.

A queue is a topic that a share group (KIP-932) reads; `set_group` configures that group. The group's limit on record locks is a
window that begins at the oldest unfinished task. So a worker "offloads" a long task: it copies the task to the queue's delayed
topic, where a lease that the worker renews keeps the copy from being delivered.
"""

import json
import subprocess
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from celery.utils import worker_direct
from kombu import Exchange, Queue
from kombu.common import Broadcast
from kombu.exceptions import ChannelError, DecodeError
from tinykraft_celery.channels.broadcasts import BYTES_MAX, Mailbox
from tinykraft_celery.command import main
from tinykraft_celery.errors import Refused, TaskTooLarge
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.kafka.reader import FETCH_BYTES
from tinykraft_celery.tasks import records
from waiting import wait_until

pytestmark = pytest.mark.ci


@pytest.mark.quick
def test_tasks_sent_before_the_first_consumer_come_in_order(project):
    for number in range(20):
        project.send("work", number)
    project.wait_for_counts(waiting=20)
    assert project.consume(prefetch=4).finish(20) == list(range(20))
    project.wait_for_counts()


def test_tasks_come_whole_although_each_response_ends_within_the_next(project):
    bodies = [letter * (FETCH_BYTES * 3 // 5) for letter in "abc"]
    for body in bodies:
        project.send("work", body)
    assert project.consume(prefetch=4).finish(3) == bodies


def test_a_consumer_takes_no_more_than_its_prefetch_count(project):
    for number in range(5):
        project.send("work", number)
    first = project.consume(prefetch=2)
    project.wait_for_counts(waiting=3, held=2)
    assert project.consume().finish(3) == [2, 3, 4]
    assert first.finish(2) == [0, 1]


@pytest.mark.soak  # test_workers.py has it with a real worker
def test_lock_of_a_held_task_is_renewed_beyond_the_lock_duration(project):
    project.set_group(share_record_lock_duration_ms=6000)
    project.send("work", "long")
    held = project.consume().take()
    assert project.consume().drain(7) == []
    held.ack()
    project.wait_for_counts()


@pytest.mark.full
def test_long_task_is_offloaded_only_when_it_would_block_the_queue(project):
    project.set_group(share_partition_max_record_locks=100)
    for name in ("long", *range(250)):
        project.send("work", name)
    held = project.consume().take()
    project.wait_for_counts(waiting=250, held=1)
    assert not any(key.startswith(b"parked:") for key in project.queue._delayed.rows)  # The key prefix of offloaded tasks.
    assert project.consume(prefetch=20).finish(250) == list(range(250))
    project.wait_for_counts(held=1)
    held.ack()
    project.wait_for_counts()


def test_offloaded_task_is_redelivered_when_its_lease_is_not_renewed(project, monkeypatch):
    monkeypatch.setattr("tinykraft_celery.tasks.in_flight.OFFLOAD_LEASE_TTL_S", 1)
    monkeypatch.setattr("tinykraft_celery.tasks.in_flight.RENEW_EVERY_S", 3600)
    project.set_group(share_partition_max_record_locks=100)
    for name in ("long", *range(60)):
        project.send("work", name)
    project.consume().take()
    other = project.consume(prefetch=20)
    assert other.finish(60) == list(range(60))
    again = other.take()
    assert (again.decode()[0], again.headers["x-delivery-count"]) == (["long"], 2)


def test_repeated_consumer_shutdowns_do_not_dead_letter_a_prefetched_task(make_project, bootstrap):
    project = make_project(bootstrap, max_deliveries=4)
    project.send("work", "patient")
    counts = []
    for _ in range(6):
        consumer = project.consume()
        counts.append(consumer.take().headers["x-delivery-count"])
        consumer.connection.close()
    assert counts == [1, 2, 2, 2, 2, 2]
    project.wait_for_counts(waiting=1)


def test_a_task_that_is_requeued_every_time_is_dead_after_five_deliveries(project):
    project.send("work", "hopeless")
    consumer = project.consume()
    for delivery in range(1, 6):
        message = consumer.take()
        assert message.headers["x-delivery-count"] == delivery
        message.requeue()
    project.wait_for_counts(dead=1)
    assert project.queue.dead()[0].reason == "it was delivered 5 times and never finished"


@pytest.mark.full
def test_higher_priority_goes_first_even_for_a_consumer_that_started_before_its_first_use(project):
    consumer = project.consume()
    project.send("work", "first", priority=9)
    held = consumer.take()
    for number in range(10):
        project.send("work", f"low {number}")
    for number in range(10):
        project.send("work", f"high {number}", priority=9)
    project.wait_for_counts(waiting=20, held=1)
    held.ack()
    order = [name.split()[0] for name in consumer.finish(20)]
    # A broker may answer a short fetch with nothing, and then a task of a lower level gets its turn.
    assert order[:12].count("high") == 10, order


def test_busy_queue_does_not_starve_a_queue_with_a_non_ascii_name(project):
    for number in range(30):
        project.send("work", number, queue="busy")
    project.send("work", "rare", queue="메일: 가끔")  # "mail: sometimes"
    consumer = project.consume("busy", "메일: 가끔")
    held = consumer.take()
    # Wait until the consumer's share sessions of both queues are open and may have records.
    sessions = consumer.kombu.channel._intake._sessions
    wait_until(
        lambda: [session.may_have_records and session._epoch > 0 for session in sessions()] == [True, True],
        "both queues to have tasks ready",
    )
    first = held.decode()[0][0]
    held.ack()
    assert "rare" in [first, *consumer.finish(10)]


@pytest.mark.full
@pytest.mark.parametrize(("strategy", "first"), [("priority", "urgent"), ("sorted", "bulk")])
def test_queue_order_strategy_decides_which_queue_is_consumed_first(make_project, bootstrap, strategy, first):
    project = make_project(bootstrap, queue_order_strategy=strategy)
    consumer = project.consume("urgent", "bulk")
    project.send("work", "held", queue=first)
    held = consumer.take()
    for queue in ("bulk", "urgent") * 10:
        project.send("work", queue, queue=queue)
    held.ack()
    order = consumer.finish(20)
    # As with priorities, a short fetch that a broker answers with nothing gives the other queue a turn.
    assert order[:12].count(first) == 10, order


@pytest.mark.full
def test_queues_whose_names_differ_only_in_dots_and_underscores_are_both_usable(project):
    for queue in ("send.mail", "send_mail"):
        project.send("work", queue, queue=queue, countdown=1.2)
        project.send("work", queue, queue=queue, priority=9)
    for queue in ("send_mail", "send.mail"):
        assert project.consume(queue).finish(2) == [queue, queue]
    assert project.cluster.metadata(f"{project.namespace}.queue9.send.mail").topics[0].error_code == 0
    assert main([project.url, "create", "send_mail"]) == main([project.url, "status", "send.mail", "send_mail"]) == 0


@pytest.mark.full
def test_consumers_together_hold_more_tasks_than_the_window_of_their_group(project, caplog, monkeypatch):
    monkeypatch.setattr("tinykraft_celery.tasks.in_flight.LONG_S", 0.2)
    project.set_group(share_partition_max_record_locks=100)
    for number in range(250):
        project.send("work", number)
    consumers = [project.consume(prefetch=80) for _ in range(3)]
    wait_until(lambda: [len(consumer.drain(0)) for consumer in consumers] == [80] * 3, "every consumer to be full")
    project.wait_for_counts(waiting=10, held=240)
    assert "have reached share.partition.max.record.locks=100" in caplog.text
    finished = consumers[0].finish(80) + consumers[1].finish(80)
    consumers[1].connection.close()
    consumers[2].connection.close()
    assert sorted(finished + consumers[0].finish(90)) == list(range(250))
    project.wait_for_counts()


def make_suspect(project, name, deliveries):
    """Send a task that was already delivered so often that the transport suspects it of killing its worker."""
    envelope = {"body": json.dumps([[name]]), "content-type": "application/json", "content-encoding": "utf-8", "properties": {}}
    record = Outgoing(None, json.dumps(envelope).encode(), records.headers(deliveries=deliveries))
    Producer(project.cluster).send(project.queue.topics.waiting[0], [record])


@pytest.mark.full
def test_long_suspect_task_does_not_block_its_consumer_and_a_last_delivery_is_kept_apart_from_it(project, monkeypatch):
    monkeypatch.setattr("tinykraft_celery.tasks.intake.ISOLATION_S", 0.2)
    monkeypatch.setattr("tinykraft_celery.tasks.intake.PUT_OFF_S", 3600)
    consumer = project.consume(prefetch=8)
    for name in ("long", "also long"):
        make_suspect(project, name, 3)
        assert consumer.take().decode() == [[name]]
    make_suspect(project, "last chance", 4)
    for number in range(20):
        project.send("work", number)
    assert sorted(consumer.finish(20)) == list(range(20))
    project.wait_for_counts(held=2, delayed=1)


def test_unread_results_are_kept_up_to_a_size_and_then_dropped_with_a_warning(caplog):
    mailbox = Mailbox(name="results")
    for number in range(20_000):
        mailbox.put(b"%600d" % number)
    assert (int(mailbox.take()), caplog.text) == (0, "")
    mailbox.put(bytes(BYTES_MAX - 600 * 15_000))
    assert int(mailbox.take()) == 5000  # The large result has pushed out the oldest ones.
    assert "Queue results is full" in caplog.text


def test_purge_counts_and_deletes_waiting_and_delayed_tasks(project):
    project.send("work", "seen")
    consumer = project.consume()
    assert consumer.finish(1) == ["seen"]
    consumer.connection.close()
    project.send("work", "now")
    project.send("work", "urgent", priority=5)
    project.send("work", "later", countdown=1000)
    project.wait_for_counts(waiting=2, delayed=1)
    assert project.connect().default_channel.queue_declare("celery", passive=True).message_count == 2
    assert project.app.control.purge() == 3
    project.send("work", "after")
    assert project.consume().finish(1) == ["after"]
    project.wait_for_counts()
    with pytest.raises(ChannelError, match="NOT_FOUND"):
        project.connect().default_channel.queue_declare("unknown", passive=True)


def test_unparsable_and_rejected_tasks_are_dead_lettered_and_can_be_requeued(project, capsys):
    envelope = {"body": "{", "content-type": "application/json", "properties": {}, "headers": {"id": "torn"}}
    values = (b"\xff", b"[]", None, json.dumps(envelope).encode())
    Producer(project.cluster).send(project.queue.topics.waiting[0], [Outgoing(None, value) for value in values])
    rejected = project.send("work", "rejected").id
    consumer = project.consume()
    torn = consumer.take()
    with pytest.raises(DecodeError):
        torn.decode()
    torn.ack()
    consumer.take().reject()
    project.wait_for_counts(dead=5)
    assert main([project.url, "dead"]) == 0
    listed = capsys.readouterr().out
    assert listed.count("cannot be parsed") == 4 and "torn" in listed and rejected in listed
    assert main([project.url, "requeue", "celery", rejected, "typo"]) == 1
    assert "no dead task typo" in capsys.readouterr().err
    assert main([project.url, "requeue", "celery", rejected]) == 0
    assert consumer.finish(1) == ["rejected"]
    assert main([project.url, "discard", "celery", "--all"]) == 0
    project.wait_for_counts()


def test_largest_allowed_task_can_be_delayed_and_dead_lettered_and_a_larger_one_is_rejected(project):
    # kombu encodes the body in base64, which makes it a third larger.
    with pytest.raises(TaskTooLarge, match="max_task_bytes is 1000000"):
        project.send("work", "x" * 760_000)
    project.send("work", "x" * 745_000, countdown=1.2)
    project.consume().take().reject()
    project.wait_for_counts(dead=1)


def test_exchanges_route_to_durable_and_temporary_queues(project):
    topic, fanout = Exchange("media", "topic"), Exchange("news", "fanout")
    video = Queue("video", topic, "video.*")
    project.send("work", "film", queue=video, routing_key="video.long")
    assert project.consume(video).finish(1) == ["film"]
    with pytest.raises(Refused, match="no queue is known"):
        project.send("work", "song", queue=video, routing_key="audio.long")
    producer = project.connect().Producer(exchange=fanout)
    producer.publish("before")
    listeners = [project.consume(Queue(name, fanout, auto_delete=True)) for name in ("one", "two")]
    producer.publish("after")
    assert [listener.take().decode() for listener in listeners] == ["after", "after"]


def test_routing_key_reaches_an_undeclared_queue_from_the_apps_configuration(project):
    """As a retry is sent: with exchange and routing key, and without the name of its queue."""
    media = Exchange("media", "topic")
    project.app.conf.task_queues = [Queue("celery", media, "task.#"), Queue("video", media, "video.#")]
    project.send("work", "film", exchange="media", routing_key="video.long")
    assert project.consume("video").finish(1) == ["film"]
    project.wait_for_counts()


def test_queue_named_like_a_reply_queue_is_durable(project):
    name = str(uuid.uuid4())
    project.send("work", "kept", queue=name)
    assert project.consume(name).finish(1) == ["kept"]


def test_naive_eta_is_read_as_utc(project):
    now = datetime.now(UTC).replace(tzinfo=None)
    project.send("work", "later", eta=now + timedelta(minutes=20))
    project.send("work", "due", eta=now - timedelta(minutes=20))
    counts = project.queue.counts()
    assert (counts.waiting, counts.delayed) == (1, 1)


def test_a_broadcast_task_reaches_every_listener_and_a_direct_one_its_worker(project):
    listeners = [project.consume(Broadcast("everybody")) for _ in range(2)]
    project.send("work", "all", queue=Broadcast("everybody"))
    assert [listener.finish(1) for listener in listeners] == [["all"], ["all"]]
    project.send("work", "one", queue=worker_direct("celery@here"))
    assert project.consume(worker_direct("celery@here")).finish(1) == ["one"]


def test_tasks_from_concurrent_threads_all_arrive(project):
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: project.send("work", number), range(200)))
    assert sorted(project.consume(prefetch=50).finish(200)) == list(range(200))
    project.wait_for_counts()


FORKING = """
import os, pathlib, sys, kombu, tinykraft_celery
sockets = lambda: sum(path.is_socket() for path in pathlib.Path("/proc/self/fd").iterdir())
at_first = sockets()
producer = kombu.Connection(sys.argv[1], connect_timeout=120).Producer(routing_key="celery")
producer.publish([["before"]])
for name in ("one", "two"):
    assert sockets() > at_first
    if os.fork() == 0:
        kept = sockets() - at_first
        producer.publish([[name]])
        os._exit(kept)
    assert os.wait()[1] == 0, "the child has kept a socket"
producer.publish([["after"]])
"""


def test_forked_children_keep_no_socket_of_their_parent_and_can_send(project):
    subprocess.run([sys.executable, "-c", FORKING, project.url], check=True, timeout=200)
    assert project.consume().finish(4) == ["before", "one", "two", "after"]
