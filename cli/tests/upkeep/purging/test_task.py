"""Tests that a successful purge removes the Celery task that an earlier release may have left in the queue `purge`.

Earlier releases started the purge through a Celery task on Kafka, and today's does not.
"""

from contextlib import closing

import pytest
import tinykraft_celery  # noqa: F401 - it registers the scheme tinykraft://
from board_cli.clients import queues
from board_cli.deployment.layout import Layout
from board_cli.upkeep.purging import task
from celery import Celery
from tinykraft.testing import BrokerThread
from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import Unavailable
from tinykraft_celery.options import Options
from waiting import wait_until


@pytest.mark.ci
def test_a_purge_creates_no_queue_and_completes_the_task_of_an_earlier_release(tmp_path):
    with BrokerThread() as broker:
        layout, url = Layout(tmp_path, external_broker=broker.bootstrap_servers), queues.url(broker.bootstrap_servers)
        with closing(Cluster(Options.parse(url))) as cluster:
            queue = Queue(cluster, task.QUEUE)
            assert [topic.name for topic in queue.topics.always] == queues.topics(task.QUEUE)
            task.drop_waiting_tasks(layout)
            assert not queue.exists()

            # Leave a task in the queue, as an earlier release did.
            queue.create()
            options = {"priorities": False, "bindings": False}
            app = Celery(broker=url, broker_transport_options=options, task_default_queue="purge", set_as_current=False)
            with app.connection_for_write() as connection:
                app.send_task("demo.purge", connection=connection)
            with pytest.raises(KeyError), task.completing_waiting_tasks(layout):  # A block that fails leaves the task.
                raise KeyError
            assert queue.counts().waiting == 1
            task.drop_waiting_tasks(layout)
            wait_until(lambda: queue.counts().waiting == 0, "the end of the task")


def test_a_purge_succeeds_when_the_queue_cannot_be_used(tmp_path, monkeypatch):
    steps = []

    def unavailable(queue):
        steps.append("queue")
        raise Unavailable("no broker")

    monkeypatch.setattr(Queue, "exists", unavailable)
    with task.completing_waiting_tasks(Layout(tmp_path)):
        steps.append("purge")
    assert steps == ["purge", "queue"]
