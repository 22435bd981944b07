"""The purge as a task of the queue `purge`, where it waits until a purge has succeeded (ADR 0068).

No standing worker may have a purge's rights, so the process that purges takes the task itself. A queue that cannot be used
stops no purge: what has to be erased is in the log and in the purge's record.
"""

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from queue import Empty

import tinykraft_celery  # noqa: F401 - it registers the scheme tinykraft://
from celery import Celery  # type: ignore[import-untyped]
from kombu.exceptions import OperationalError
from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import TransportError
from tinykraft_celery.options import Options

from demo import queues
from demo.layout import Layout

QUEUE, TASK = "purge", "demo.purge"
TAKE_SECONDS = 15.0
UNUSABLE = (OperationalError, TransportError, Empty)


@contextmanager
def held(layout: Layout) -> Iterator[None]:
    """Hold the task that waits, or a new one. It is acknowledged after the block, and goes back after an exception or a kill."""
    if not queues.is_usable(layout.bootstrap_servers, QUEUE):
        yield
        return
    url = f"tinykraft://{layout.bootstrap_servers}/{queues.NAMESPACE}"
    options = {"priorities": False, "client_file": layout.client_file()}
    app = Celery(QUEUE, broker=url, broker_transport_options=options, task_default_queue=QUEUE, set_as_current=False)
    with ExitStack() as stack:
        task, queue = None, Queue(stack.enter_context(closing(Cluster(Options.parse(url, options)))), QUEUE)
        connection = stack.enter_context(app.connection_for_read())
        with suppress(*UNUSABLE):
            if not queue.counts().waiting:
                app.send_task(TASK, connection=connection, retry=False)
            task = stack.enter_context(connection.SimpleQueue(app.amqp.queues[QUEUE])).get(timeout=TAKE_SECONDS)
        yield
        with suppress(*UNUSABLE):
            if task is not None:
                task.ack()
            # This purge has done the work of all that failed before it.
            queue.purge()
