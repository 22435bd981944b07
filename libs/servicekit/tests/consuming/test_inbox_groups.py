"""Tests groups of the inbox on a real broker: `run_worker`, and a group that a project with another database uses."""

import uuid

import pytest
from confluent_kafka import Consumer
from django.db import transaction
from servicekit.inbox import RetryLater, handles, handling, ownership
from servicekit.inbox.models import ConsumedEvent, ConsumedPosition, ConsumerGroup
from servicekit.outbox import NewEvent, publish
from servicekit.testing import run_worker
from waiting import wait_until

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.fixture(autouse=True)
def no_handlers(monkeypatch, settings, name):
    monkeypatch.setattr(handling, "_handlers", {})
    settings.INBOX_GROUP, settings.INBOX_NEEDS_ALL_TOPICS = name, False


def place(topic, *numbers):
    with transaction.atomic():
        for number in numbers:
            publish(NewEvent("placed", number, {}, topic=topic))


@pytest.mark.full
def test_run_worker_retries_follows_new_events_and_keeps_groups_apart(kafka, topic, name):
    kafka.create(f"{topic}.{name}-mail.dlt", bills := f"{topic}-bills")
    billed, tries = [], []
    handles("placed", topic=topic)(lambda event: publish(NewEvent("billed", event.subject, {}, topic=bills)))
    handles("billed", topic=bills)(lambda event: billed.append(event.subject))

    @handles("placed", topic=topic, group=f"{name}-mail")
    def mail(event):
        tries.append(event.subject)
        if event.subject == "1":
            raise OSError("the mail server is down")
        if tries.count("2") < 3:
            raise RetryLater(delay=600)

    with transaction.atomic():  # As in a TestCase.
        place(topic, 1, 2)
        run_worker(kafka.bootstrap_servers)
    assert (sorted(billed), tries.count("1"), tries.count("2")) == (["1", "2"], 7, 3)
    assert sum(kafka.ends(f"{topic}.{name}-mail.dlt").values()) == 1


@pytest.mark.full
@on_sqlite
def test_run_worker_leaves_out_the_events_of_an_earlier_test(kafka, topic):
    handled = []
    handles("placed", topic=topic)(lambda event: handled.append(event.subject))
    for number in (1, 2):
        place(topic, number)
        run_worker(kafka.bootstrap_servers)
        for model in (ConsumedEvent, ConsumedPosition, ConsumerGroup):
            model.objects.all().delete()
    assert handled == ["1", "2"]


@on_sqlite
def test_run_worker_gives_up_on_handlers_that_never_end(kafka, topic):
    handles("placed", topic=topic)(lambda event: place(topic, 1))
    place(topic, 1)
    with pytest.raises(AssertionError, match="still busy after 1 s"):
        run_worker(kafka.bootstrap_servers, timeout=1)


@on_sqlite
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_that_another_database_uses_is_refused(kafka, topic, name, running, settings, protocol):
    settings.KAFKA_BOOTSTRAP_SERVERS, settings.INBOX_START = kafka.bootstrap_servers, "earliest"
    handles("placed", topic=topic)(print)
    other_id = ownership.client_id(ConsumerGroup(name=name, token=uuid.uuid4()))
    other = Consumer(
        {"bootstrap.servers": kafka.bootstrap_servers, "group.id": name, "client.id": other_id, "group.protocol": protocol}
    )
    other.subscribe([topic])
    try:
        wait_until(lambda: (other.poll(0.1), other.assignment())[1], "the other project's assignment")
        with running(consumer := handling.make_consumer()):
            wait_until(lambda: f"has the member {other_id}" in (consumer.problem() or ""), "the refusal")
        assert (len(other.assignment()), ConsumedPosition.objects.count()) == (3, 0)
    finally:
        other.close()


@pytest.mark.full
def test_workers_of_one_database_share_their_group(kafka, topic, name, running, settings):
    settings.KAFKA_BOOTSTRAP_SERVERS = kafka.bootstrap_servers
    handles("placed", topic=topic)(print)
    consumers = [handling.make_consumer(), handling.make_consumer()]
    with running(*consumers):
        wait_until(lambda: sorted(map(len, kafka.members(name).values())) == [1, 2], "both workers")
        wait_until(lambda: [consumer.problem() for consumer in consumers] == [None, None], "both to be ready")
