"""The Celery application that `tasks.py` measures. Its task appends its start time to a file."""

import os
import time

import tinykraft_celery  # noqa: F401 - it registers the URL's scheme
from celery import Celery

app = Celery("bench", fixups=[])
app.conf.update(task_acks_late=True, task_ignore_result=True)


@app.task(name="note")
def note(path: str) -> None:
    line = f"{time.monotonic()}\n"
    journal = os.open(path, os.O_WRONLY | os.O_APPEND)
    os.write(journal, line.encode())
    os.close(journal)
