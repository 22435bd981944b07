"""Celery's worker as a component of `manage.py worker`, for a service that enqueues tasks and has no process for jobs.

Its trouble is a warning: tasks wait, and events flow all the same.
"""

import threading

from celery.worker import state

from servicekit.outbox.tasks import renew_lost
from servicekit.tasks.jobs import (
    ALONE,
    IN_MEMORY,
    NO_BROKER,
    NO_SHARE_GROUPS,
    STOP_TIMEOUT_SECONDS,
    uses_share_groups,
    wait_for_cluster,
)

# A short task does not wait for a long one.
THREADS = 4


class TaskRunner:
    """See the module."""

    name = "tasks"

    def __init__(self) -> None:
        self._warning: str | None = NO_BROKER
        self._has_failed = False

    def problem(self) -> str | None:
        return None

    def warning(self) -> str | None:
        return self._warning

    def run(self, stop: threading.Event) -> None:
        # In a thread of its own, since it may wait for brokers that hang.
        thread = threading.Thread(target=self._work, args=(stop,), name="celery", daemon=True)
        thread.start()
        stop.wait()
        # What Celery's own handler of SIGTERM does.
        state.should_stop = 0
        thread.join(STOP_TIMEOUT_SECONDS / 2)
        if self._has_failed:
            raise RuntimeError("Celery's worker has ended; see the lines before")

    def _work(self, stop: threading.Event) -> None:
        def ready(_: object) -> None:
            self._warning = None if uses_share_groups(app) else NO_SHARE_GROUPS

        try:
            if (app := wait_for_cluster(stop)) is not None:
                if app.conf.broker_url == IN_MEMORY:
                    renew_lost()
                app.WorkController(pool_cls="threads", concurrency=THREADS, ready_callback=ready, **ALONE).start()
        finally:
            self._has_failed = not stop.is_set()
            stop.set()


def make_task_runner() -> TaskRunner:
    """For the worker."""
    return TaskRunner()
