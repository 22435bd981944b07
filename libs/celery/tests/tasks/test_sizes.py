"""Tests large Celery messages on a real broker, especially when a topic's `max.message.bytes` is too low for them.

A queue has topics for `waiting` tasks (by priority), `delayed` tasks and `dead` tasks; `topics.always` are those that every queue
has. A long-running task is "offloaded" to the delayed topic so that it does not block the queue. `main` is the command
`tinykraft-celery`.
"""

import pytest
from celery import Celery, chord
from tinykraft_celery.command import main
from tinykraft_celery.errors import Refused, TaskTooLarge
from tinykraft_celery.kafka import configs
from waiting import wait_until

pytestmark = pytest.mark.full
LARGE = "x" * 100_000


def limit_of(project, topic):
    broker = project.cluster.place(topic).leader()
    return int(configs.describe(project.cluster, broker, "topic", topic.name, [configs.SIZE_LIMIT])[configs.SIZE_LIMIT])


def lower_limits(project, *topics):
    for topic in topics:
        configs.alter(project.cluster, "topic", topic.name, {configs.SIZE_LIMIT: "50000"})
        wait_until(lambda topic=topic: limit_of(project, topic) == 50_000, "the broker to know the limit")


@pytest.fixture
def limited(project, make_project, bootstrap):
    """A project in the same namespace with `create=false`, which therefore cannot raise size limits."""
    project.queue.create()
    return make_project(bootstrap, namespace=project.namespace, create=False)


def test_size_limit_of_a_topic_is_raised_on_demand_if_that_is_allowed(project):
    project.queue.create()
    lower_limits(project, *project.queue.topics.always)
    project.send("work", LARGE)
    project.send("work", LARGE, countdown=1000)
    project.consume().take().reject()
    project.wait_for_counts(delayed=1, dead=1)
    assert all(limit_of(project, topic) > 16_000_000 for topic in project.queue.topics.always)


def test_create_raises_the_limits_of_an_existing_queue_and_never_lowers_them(project):
    project.send("work", "urgent", priority=9)
    for size in (30_000_000, 2000):
        assert main([f"{project.url}&max_task_bytes={size}", "create"]) == 0
    topics = (*project.queue.topics.always, project.queue.topics.waiting[9])
    wait_until(lambda: all(limit_of(project, topic) > 30_000_000 for topic in topics), "every limit to be raised")


def test_task_too_large_for_the_other_topics_can_still_be_delayed_dead_lettered_and_requeued(project, limited):
    lower_limits(project, project.queue.topics.delayed, project.queue.topics.dead)
    limited.send("work", LARGE, countdown=1000, task_id="large")
    consumer = limited.consume()
    early = consumer.take()
    assert early.headers["eta"]
    early.reject()
    limited.wait_for_counts(dead=1)
    assert limited.queue.requeue(["large"]) == 1
    again = consumer.take()
    assert again.decode()[0] == [LARGE]
    again.reject()
    limited.wait_for_counts(dead=1)
    limited.queue.purge()
    with pytest.raises(Refused, match="its queue has deleted it"):
        limited.queue.requeue()


def test_task_too_large_for_the_delayed_topic_is_offloaded_and_redelivered(project, limited, monkeypatch):
    monkeypatch.setattr("tinykraft_celery.tasks.in_flight.OFFLOAD_LEASE_TTL_S", 1)
    monkeypatch.setattr("tinykraft_celery.tasks.in_flight.RENEW_EVERY_S", 3600)
    lower_limits(project, project.queue.topics.delayed)
    project.set_group(share_partition_max_record_locks=100)
    for name in (LARGE, *range(150)):
        limited.send("work", name)
    limited.consume().take()
    assert set(limited.consume(prefetch=20).finish(151)) == {LARGE, *range(150)}


def test_due_task_that_its_queue_rejects_stays_delayed_and_blocks_no_other(make_project, bootstrap, caplog):
    owner = make_project(bootstrap, priorities=False)
    owner.queue.create()
    lower_limits(owner, owner.queue.topics.waiting[0])
    limited = make_project(bootstrap, namespace=owner.namespace, priorities=False, create=False)
    with pytest.raises(TaskTooLarge, match="create QUEUE"):
        limited.send("work", LARGE)
    limited.send("work", LARGE, countdown=2)
    limited.send("work", "small", countdown=2)
    assert limited.consume().finish(1) == ["small"]
    limited.wait_for_counts(delayed=1)
    assert "could not be sent" in caplog.text


def test_results_chains_chords_and_retries_may_be_larger_than_a_task(make_project, bootstrap, tmp_path):
    """The task `text(n)` returns n characters, `length` returns their number, and `again` does so after one retry."""
    project = make_project(bootstrap, max_worker_bytes=3_000_000)
    (worker,) = project.workers(1, "--pool=solo")
    text, length, again = (project.app.signature(name) for name in ("text", "length", "again"))
    assert len(text.delay(1_500_000).get(timeout=120)) == 1_500_000
    assert (text.clone([1_500_000]) | again).delay().get(timeout=120) == 1_500_000
    for too_large in (text.clone([2_500_000]), text.clone([2_500_000]) | length):
        with pytest.raises(Exception, match="max_worker_bytes is 3000000"):
            too_large.delay().get(timeout=120)
    project.kill(worker)

    (tmp_path / "results").mkdir()
    backend = f"file://{tmp_path}/results"
    project.workers(1, "--pool=solo", result_backend=f"sample_app:AtomicFilesystemBackend+{backend}")
    with Celery(broker=project.url, backend=backend, fixups=[], set_as_current=False) as app:
        header = [app.signature("text", [50_000]) for _ in range(20)]
        assert chord(header, app.signature("length"), app=app).delay().get(timeout=120, interval=0.05) == 1_000_000
