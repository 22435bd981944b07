"""The Celery worker that the drill in `tasks.py` starts and kills. It runs one task at a time, and prints each step.

It exits when its standard input closes, so it never outlives the drill.
"""

import os
import signal
import sys
import threading
import time
import warnings
from typing import Any

import tinykraft_celery  # noqa: F401 - it registers the scheme tinykraft:// with Celery
from board_lessons.drill import TASKS_QUEUE
from celery import Celery  # type: ignore[import-untyped]
from celery.exceptions import SecurityWarning  # type: ignore[import-untyped]
from kombu.exceptions import OperationalError

from board_cli.errors import CliError

TASK = "drill.steps"
STEPS, STEP_SECONDS = 6, 0.5


def _app(url: str, client_file: str) -> Celery:
    app = Celery("drill", broker=url, set_as_current=False)
    app.conf.update(
        broker_transport_options={"priorities": False, "bindings": False, "client_file": client_file or None},
        task_default_queue=TASKS_QUEUE,
        task_acks_late=True,  # Otherwise a task is acknowledged before it runs, and is lost when its worker dies.
        worker_prefetch_multiplier=1,
        worker_enable_remote_control=False,
        worker_redirect_stdouts=False,
    )
    app.task(name=TASK, bind=True)(_steps)
    return app


def _steps(task: Any, token: str) -> None:
    """The task: print a line "TOKEN STEP DELIVERY_COUNT" for each step, which the drill parses."""
    for step in range(1, STEPS + 1):
        sys.stdout.write(f"{token} {step} {(task.request.headers or {}).get('x-delivery-count', 1)}\n")
        sys.stdout.flush()
        time.sleep(STEP_SECONDS if step < STEPS else 0)


def send(url: str, client_file: str, token: str) -> None:
    """Send a task whose output lines begin with `token`. `client_file` has Kafka's security settings. Raises CliError."""
    try:
        with _app(url, client_file) as app:
            app.send_task(TASK, (token,))
    except OperationalError as error:
        raise CliError(f"the task could not be sent: {error}") from error


def _end_with_input() -> None:
    sys.stdin.read()
    os.kill(os.getpid(), signal.SIGTERM)


def main(url: str, client_file: str = "") -> None:
    # Celery warns about pickled tasks when it runs as root, but this worker accepts only JSON.
    warnings.simplefilter("ignore", SecurityWarning)
    threading.Thread(target=_end_with_input, daemon=True).start()
    options = ("--pool=solo", "--without-heartbeat", "--without-gossip", "--without-mingle")
    _app(url, client_file).worker_main(["--quiet", "worker", *options])


if __name__ == "__main__":
    main(*sys.argv[1:])
