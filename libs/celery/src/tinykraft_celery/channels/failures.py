"""Reports a task as failed to Celery's result backend, after the transport has moved it to the dead-letter topic."""

from typing import Any

from celery import current_app  # type: ignore[import-untyped]
from celery.app.task import Context  # type: ignore[import-untyped]
from celery.exceptions import WorkerLostError  # type: ignore[import-untyped]
from kombu.serialization import prepare_accept_content


def mark_as_failed(message: Any, reason: str) -> None:
    """Fail the task as Celery does when its process dies: its result, chain and chord fail, and errbacks are called."""
    task = current_app.tasks.get(message.headers.get("task"))
    if task is None:
        return
    message.accept = prepare_accept_content(current_app.conf.accept_content)
    args, kwargs, canvas = message.decode()  # `canvas` has the task's callbacks, errbacks, chain and chord.
    request = Context({**message.properties, **message.headers, **(canvas or {})}, args=args, kwargs=kwargs)
    is_ignored = message.headers.get("ignore_result", task.ignore_result) and not task.store_errors_even_if_ignored
    error = WorkerLostError(f"the task is in the dead-letter topic: {reason}")
    task.backend.mark_as_failure(request.id, error, request=request, store_result=not is_ignored)
