"""The Celery application of the tests. Its tasks write what happens to a journal, one line each, which the tests read."""

import json
import os
import signal
import time
from pathlib import Path

import tinykraft_celery  # noqa: F401 - it registers the URL's scheme
from celery import Celery, Task, signals
from celery.backends.filesystem import FilesystemBackend

app = Celery("sample", broker=os.environ["SAMPLE_URL"], fixups=[])
app.conf.update(result_backend="rpc://", task_acks_late=True, task_reject_on_worker_lost=True, task_ignore_result=True)
app.conf.update(json.loads(os.environ["SAMPLE_SETTINGS"]))
DIRECTORY = Path(os.environ["SAMPLE_DIRECTORY"])


class AtomicFilesystemBackend(FilesystemBackend):
    """Renames each result into place. Celery's own backend writes in place, so a client may read half of a result."""

    def set(self, key, value):
        temporary_key = b"temporary-" + key
        super().set(temporary_key, value)
        os.replace(self._filename(temporary_key), self._filename(key))


def record_event(what: str, name: object, deliveries: int = 0) -> None:
    """Append a line to the journal. The process group identifies the worker, whichever of its children runs the task."""
    with (DIRECTORY / "journal").open("a") as journal:
        journal.write(json.dumps([what, name, os.getpgrp(), deliveries, time.time()]) + "\n")


@signals.worker_ready.connect
def ready(**_: object) -> None:
    record_event("ready", None)


@signals.worker_shutting_down.connect
def stopping(**_: object) -> None:
    record_event("stopping", None)


@app.task(bind=True, name="work")
def work(self: Task, name: object, seconds: float = 0, gate: str | None = None) -> None:
    """Sleep for `seconds`. With a `gate`, also wait until the test creates a file of that name."""
    record_event("began", name, self.request.get("x-delivery-count"))
    time.sleep(seconds)
    while gate and not (DIRECTORY / gate).exists():
        time.sleep(0.02)
    record_event("ended", name)


@app.task(name="add", ignore_result=False)
def add(first: int, second: int) -> int:
    return first + second


@app.task(name="text", ignore_result=False)
def text(size: int) -> str:
    return "x" * size


@app.task(name="length", ignore_result=False)
def length(texts: str | list[str]) -> int:
    return sum(map(len, texts))


@app.task(bind=True, name="again", ignore_result=False)
def again(self: Task, text: str) -> int:
    if not self.request.retries:
        raise self.retry(countdown=1.5)
    return len(text)


@app.task(name="fan_out")
def fan_out(names: list[object]) -> None:
    for name in names:
        work.delay(name)


@app.task(bind=True, name="flaky")
def flaky(self: Task, name: object, countdown: float) -> None:
    record_event("began", name)
    if not self.request.retries:
        raise self.retry(countdown=countdown)
    record_event("ended", name)


@app.task(name="poison")
def poison(name: object, whole_worker: bool) -> None:
    """Kill the worker, or only the process that runs the task, unless the file `cure` exists."""
    record_event("began", name)
    if not (DIRECTORY / "cure").exists():
        os.kill(0 if whole_worker else os.getpid(), signal.SIGKILL)
    record_event("ended", name)
