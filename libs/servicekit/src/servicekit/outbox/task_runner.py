"""Runs Celery's worker inside `manage.py worker`, for a service that enqueues tasks and has no separate process for them."""

import threading

from celery.worker import state

from servicekit.outbox.tasks import renew_lost
from servicekit.tasks import jobs
from servicekit.telemetry.tasks import observe_tasks

THREADS = 4  # With several threads, a short task need not wait for a long one.


class TaskRunner:
    """The component of a worker that executes the service's Celery tasks in a thread pool.

    An unreachable broker is only a warning in /readyz: tasks wait, but the worker's other components go on.
    """

    name = "tasks"

    def __init__(self) -> None:
        self._warning: str | None = jobs.NO_BROKER  # The warning until Celery is ready.
        self._has_failed = False

    def problem(self) -> str | None:
        return None

    def warning(self) -> str | None:
        return self._warning

    def run(self, stop: threading.Event) -> None:
        # Celery may block on a broker that hangs, so it gets a daemon thread that can be abandoned at shutdown.
        thread = threading.Thread(target=self._work, args=(stop,), name="celery", daemon=True)
        thread.start()
        stop.wait()
        # This is how Celery's own handler of SIGTERM asks the worker to stop. 0 is the exit status.
        state.should_stop = 0
        thread.join(jobs.STOP_TIMEOUT_SECONDS / 2)
        if self._has_failed:
            raise RuntimeError("Celery's worker has ended; see the lines before")

    def _work(self, stop: threading.Event) -> None:
        def ready(_: object) -> None:
            # Warn if the cluster lacks share groups (Kafka's queues, KIP-932), because tasks then use a fallback transport.
            self._warning = None if jobs.uses_share_groups(app) else jobs.NO_SHARE_GROUPS

        try:
            if (app := jobs.wait_for_cluster(stop)) is not None:
                if app.conf.broker_url == jobs.IN_MEMORY:  # This queue lost its tasks when the last process ended.
                    renew_lost()  # Have the apps enqueue them again.
                # ALONE turns off gossip, mingle and heartbeats, which Celery's workers exchange with each other.
                app.WorkController(pool_cls="threads", concurrency=THREADS, ready_callback=ready, **jobs.ALONE).start()
        finally:
            self._has_failed = not stop.is_set()  # Celery has ended although nobody asked it to.
            stop.set()


def make_task_runner() -> TaskRunner:
    """Create the component that runs the service's enqueued Celery tasks. List this function in an app's `worker_components`."""
    observe_tasks()
    return TaskRunner()
