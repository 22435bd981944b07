"""Counts, times and traces the runs of Celery tasks, without their arguments or results."""

import time
from typing import Any

from celery import signals, states

from servicekit.telemetry import metrics, tracing


def observe_tasks() -> None:
    """Connect metrics and tracing to Celery's signals. Call this in a process that runs tasks."""
    signals.task_prerun.connect(_begin)
    signals.task_postrun.connect(_end)


def _begin(task: Any, **_: Any) -> None:
    parent = (task.request.headers or {}).get(tracing.HEADER)
    block = tracing.span(f"run {task.name}", "CONSUMER", {"celery.task_name": task.name}, str(parent) if parent else None)
    # The span's context manager stays open until `_end`. Both run in the task's thread, and share the run's request object.
    task.request.telemetry = (time.monotonic(), block, block.__enter__())


def _end(task: Any, state: str | None, retval: object, **_: Any) -> None:
    started, block, span = task.request.telemetry
    if span is not None and tracing.tracer is not None and state != states.SUCCESS:
        tracing.tracer.fail(span, type(retval).__name__)
    block.__exit__(None, None, None)
    metrics.count("board_tasks_total", task.name, (state or "interrupted").lower())
    metrics.observe("board_task_duration_seconds", task.name, seconds=time.monotonic() - started)
