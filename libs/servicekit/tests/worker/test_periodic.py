"""Tests `Periodic`, a worker's loop for recurring work: its pauses, the errors that it survives, and its database connections.

`run_once` returns True if more work is waiting. In the expected steps, a number is a pause in seconds, "run" is a call of
`run_once`, and "close" is the closing of the database connections. `Scripted(outcomes, 5)` has an interval of 5 s.
"""

import threading

import pytest
from django.db import InterfaceError, OperationalError
from servicekit.worker import periodic


class Scripted(periodic.Periodic):
    """Each call returns or raises the next outcome. `steps` has the calls, the pauses and the closing of connections."""

    name = "sweeper"

    def __init__(self, outcomes, *arguments, **options):
        super().__init__(*arguments, **options)
        self.outcomes, self.steps = list(outcomes), []

    def run_once(self, stop):
        self.steps.append("run")
        if isinstance(outcome := self.outcomes.pop(0), Exception):
            raise outcome
        return outcome


@pytest.fixture
def steps_of(monkeypatch):
    """Return a function that runs a component without real pauses until its outcomes are used up, and returns its steps."""

    def run(component):
        class Stop(threading.Event):
            def wait(self, timeout=None):
                component.steps.append(timeout)
                return not component.outcomes

        with monkeypatch.context() as patch:
            patch.setattr(periodic.connections, "close_all", lambda: component.steps.append("close"))
            component.run(Stop())
        return component.steps

    return run


def test_component_pauses_unless_more_work_is_waiting(steps_of):
    assert steps_of(Scripted([True, False, None], 5, initial_delay_seconds=2)) == [2, "run", 0, "run", 5, "run", 5]


@pytest.mark.parametrize("error", [OperationalError("gone"), InterfaceError("connection already closed"), OSError("gone")])
def test_a_temporary_error_is_logged_and_retried_with_new_connections(steps_of, caplog, error):
    assert steps_of(Scripted([True, error, None], 5, errors=(OSError,))) == [0, "run", 0, "run", "close", 5, "run", 5]
    assert caplog.messages == [f"sweeper failed, and runs again in 5 s: {error}"]


def test_unexpected_error_ends_the_component(steps_of):
    with pytest.raises(OSError, match="a bug"):
        steps_of(Scripted([OSError("a bug")], 5))


def test_connections_are_closed_before_a_long_pause(steps_of):
    assert steps_of(Scripted([True, None], 3600)) == [0, "run", 0, "run", "close", 3600]
