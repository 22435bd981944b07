"""How the component that runs Celery inside `manage.py worker` starts and ends."""

import threading
from unittest.mock import Mock

import pytest
from celery.worker import state
from servicekit.outbox import task_runner
from servicekit.tasks import jobs


@pytest.fixture(autouse=True)
def app(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """A Celery app whose worker ends at once."""
    made = Mock()
    monkeypatch.setattr(jobs, "wait_for_cluster", lambda stop: made)
    monkeypatch.setattr(state, "should_stop", None)  # The runner sets it for the whole process.
    return made


def test_unexpected_end_of_celery_stops_the_worker_with_an_error() -> None:
    stop = threading.Event()
    with pytest.raises(RuntimeError, match="Celery's worker has ended"):
        task_runner.TaskRunner().run(stop)
    assert stop.is_set()


def test_worker_without_a_broker_is_ready_with_a_warning_and_stops_cleanly(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(jobs, "wait_for_cluster", lambda stop: stop.set())
    runner = task_runner.TaskRunner()
    runner.run(threading.Event())
    assert (runner.problem(), runner.warning()) == (None, jobs.NO_BROKER)


@pytest.mark.parametrize("is_in_memory", [True, False])
def test_tasks_are_enqueued_again_only_for_a_queue_in_memory(
    app: Mock, monkeypatch: pytest.MonkeyPatch, is_in_memory: bool
) -> None:
    renew_lost = Mock()
    monkeypatch.setattr(task_runner, "renew_lost", renew_lost)
    stop = threading.Event()
    app.conf.broker_url = jobs.IN_MEMORY if is_in_memory else "a durable queue"
    app.WorkController.return_value.start = stop.set
    task_runner.TaskRunner().run(stop)
    assert renew_lost.called == is_in_memory
