"""The purge as a task of the queue `purge`, where it waits until a purge has succeeded (ADR 0068).

No standing worker may have a purge's rights, so the process that purges takes the task itself. A queue that cannot be used
stops no purge: what has to be erased is in the log and in the purge's record.
"""

from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from queue import Empty

import tinykraft_celery  # noqa: F401 - it registers the scheme tinykraft://
from celery import Celery  # type: ignore[import-untyped]
from kombu.exceptions import OperationalError
from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import TransportError
from tinykraft_celery.options import Options

from board_cli.clients import queues
from board_cli.deployment.layout import Layout

QUEUE, TASK = "purge", "demo.purge"
TAKE_SECONDS = 15.0
UNUSABLE = (OperationalError, TransportError, Empty)


@contextmanager
def held(layout: Layout) -> Iterator[None]:
    """Hold the task that waits, or a new one. It is acknowledged after the block, and goes back after an exception or a kill."""
    if not queues.is_usable(layout.bootstrap_servers, QUEUE):
        yield
        return
    url = queues.url(layout.bootstrap_servers)
    options = {"priorities": False, "bindings": False, "client_file": layout.client_file()}
    app = Celery(QUEUE, broker=url, broker_transport_options=options, task_default_queue=QUEUE, set_as_current=False)
    with app.connection_for_read() as connection:
        task = None
        with suppress(*UNUSABLE), closing(Cluster(Options.parse(url, options))) as cluster:
            counts = Queue(cluster, QUEUE).counts()
            # Only one purge runs at a time, so a task that counts as held is that of one that has just died.
            if not (counts.waiting or counts.held):
                app.send_task(TASK, connection=connection, retry=False)
            tasks = connection.SimpleQueue(app.amqp.queues[QUEUE])
            tasks.consumer.qos(prefetch_count=1)
            task = tasks.get(timeout=TAKE_SECONDS)
        yield
        if task is not None:
            task.ack()
