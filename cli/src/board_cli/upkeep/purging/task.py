"""Empties the obsolete Celery queue `purge` after a purge (the erasure of deleted content) has succeeded (ADR 0068).

Earlier releases sent a task for each purge, and may have left one waiting. Today a file (`purge_record`) says when a purge is
due, so no task is sent and the queue is never created.
"""

from contextlib import closing, suppress

from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import TransportError
from tinykraft_celery.options import Options

from board_cli.clients import queues
from board_cli.deployment.layout import Layout

# The queue has tasks of this one name, which take no arguments. So any successful purge has done the work of all of them.
QUEUE, TASK = "purge", "demo.purge"
TIMEOUT_SECONDS = 15.0
UNUSABLE = (TransportError,)  # A queue that cannot be used does not make a purge fail.


def drop_waiting_tasks(layout: Layout) -> None:
    """Remove the tasks that wait in the queue, if it exists."""
    options = {"priorities": False, "create": False, "send_timeout": TIMEOUT_SECONDS, "client_file": layout.client_file()}
    with suppress(*UNUSABLE), closing(Cluster(Options.parse(queues.url(layout.bootstrap_servers), options))) as cluster:
        queue = Queue(cluster, QUEUE)
        if queue.exists():
            queue.purge()  # Celery's sense of the word: delete the waiting tasks.
