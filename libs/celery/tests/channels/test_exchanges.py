"""Tests routing through exchanges on a real broker. The sender has its own client, so it knows only the stored bindings.

Kafka has no exchanges, so the transport stores their bindings in a topic. `main` is the administration command
`tinykraft-celery`, and `create=False` forbids a client to create topics.
"""

import uuid

import pytest
from kombu import Exchange, Queue
from tinykraft_celery import admin
from tinykraft_celery.command import main
from tinykraft_celery.errors import Refused

pytestmark = pytest.mark.ci


@pytest.fixture
def sender(project, make_project, bootstrap):
    """A second project in the same namespace. Its different options give it a separate client, as if it were another process."""
    return make_project(bootstrap, namespace=project.namespace, idle_wait=0.3)


def declare(project, *queues):
    channel = project.connect().default_channel
    bound = [queue.bind(channel) for queue in queues]
    for queue in bound:
        queue.declare()
    return bound


def waiting(project, *names):
    """Return the number of waiting messages in each of these queues, which are created if they are missing."""
    channel = project.connect().default_channel
    return [channel.queue_declare(name) and channel.queue_declare(name, passive=True).message_count for name in names]


@pytest.mark.parametrize(
    ("kind", "keys", "counts"),
    [("direct", ("a.b", "a.b", "a.c"), [1, 1, 0]), ("topic", ("a.*", "#", "b.*"), [1, 1, 0]), ("fanout", "xyz", [1, 1, 1])],
)
def test_a_message_reaches_the_queues_that_another_process_has_bound(project, sender, kind, keys, counts):
    names = ("one", "two", "three")
    declare(project, *(Queue(name, Exchange("news", kind), key) for name, key in zip(names, keys, strict=True)))
    sender.connect().Producer().publish("plain", exchange="news", routing_key="a.b")
    assert waiting(project, *names) == counts
    sender.send("work", "task", exchange="news", routing_key="a.b")
    assert waiting(project, *names) == [2 * count for count in counts]


def test_unsupported_exchange_type_is_rejected_by_name(project):
    with pytest.raises(Refused, match="'by-headers' has the type 'headers'; use one of direct, topic, fanout"):
        declare(project, Queue("one", Exchange("by-headers", "headers")))


def test_bind_unbind_and_delete_take_effect_for_the_next_message(project, sender):
    news, producer = Exchange("news", "topic"), sender.connect().Producer()

    def publish():
        producer.publish("text", exchange="news", routing_key="a", mandatory=True)
        return waiting(project, "one", "two")

    (first,) = declare(sender, Queue("one", news, "a"))
    assert publish() == [1, 0]
    (second,) = declare(project, Queue("two", news, "#"))
    assert publish() == [2, 1]
    first.bind(second.channel).unbind_from(news, "a")
    assert publish() == [2, 2]
    first.declare()
    second.delete(if_empty=True)
    assert publish() == [3, 3]
    second.delete()
    assert publish() == [4, 0]
    news(second.channel).delete()
    with pytest.raises(Refused, match="no queue is known"):
        publish()


def test_temporary_and_durable_queue_both_get_a_message(project, sender):
    news = Exchange("news", "topic")
    declare(project, Queue("archive", news, "#"))
    listener = project.consume(Queue("screen", news, "a.*", auto_delete=True))
    sender.connect().Producer().publish("text", exchange=news, routing_key="a.b")
    assert (listener.take().decode(), waiting(project, "archive")) == ("text", [1])


def test_unroutable_task_or_direct_message_is_rejected(project, make_project, bootstrap):
    with pytest.raises(Refused, match="no queue is known"):
        project.send("work", exchange=Exchange("news", "fanout"), routing_key="a", declare=[Exchange("news", "fanout")])
    with pytest.raises(Refused, match="no queue is known"):
        project.connect().Producer().publish("text", exchange="orders", routing_key="a")
    connection = project.connect().clone(transport_options={"deadletter_queue": "strays"})
    with connection:
        connection.Producer().publish("text", exchange="orders", routing_key="a")
    assert waiting(project, "strays") == [1]


def test_durable_queue_named_like_a_reply_queue_gets_messages_from_other_processes(project, sender):
    name = str(uuid.uuid4())
    consumer = project.consume(name)
    sender.connect().Producer().publish([["plain"]], routing_key=name)
    sender.connect().Producer().publish([["retry"]], routing_key=name, headers={"task": "work"}, correlation_id="id")
    assert consumer.finish(2) == ["plain", "retry"]


def test_sender_without_the_bindings_topic_uses_its_own_bindings_and_warns(project, make_project, bootstrap, caplog):
    """As after an upgrade in a cluster where only an administrator creates topics."""
    for name in ("celery", "archive"):
        admin.Queue(project.cluster, name).create()
    limited = make_project(bootstrap, namespace=project.namespace, create=False)
    limited.send("work", "by name")
    assert "Bindings are not shared" not in caplog.text
    queue = Queue("archive", Exchange("news", "topic"), "#")
    limited.send("work", "by exchange", queue=queue, routing_key="a")
    assert "Bindings are not shared" in caplog.text and "URL create" in caplog.text
    with pytest.raises(Refused, match="no queue is known"):
        limited.connect().Producer().publish("text", exchange=Exchange("others", "fanout"))
    assert main([project.url, "create"]) == 0
    declare(limited, queue)
    project.send("work", "by stored binding", exchange="news", routing_key="a")
    assert limited.consume("archive").finish(2) == ["by exchange", "by stored binding"]
