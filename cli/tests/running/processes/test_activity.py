"""Tests that a process is waited for while it uses the processor, on a fake clock."""

import os
import time
from types import SimpleNamespace
from typing import Any

import pytest
from board_cli.running.processes import activity


@pytest.mark.parametrize(("busy_seconds", "has_exited"), [(60, True), (20, False)])
def test_only_idle_time_counts(monkeypatch: pytest.MonkeyPatch, clock: list[float], busy_seconds: int, has_exited: bool) -> None:
    monkeypatch.setattr(activity, "POLL_SECONDS", 1.0)
    monkeypatch.setattr(activity, "_processor_seconds", lambda pid: min(sum(clock), busy_seconds))
    process: Any = SimpleNamespace(pid=1, poll=lambda: 0 if sum(clock) >= 60 else None)
    assert activity.wait_for_exit(process, 5) == has_exited
    assert sum(clock) == (60 if has_exited else 26)


@pytest.mark.skipif(not os.path.exists("/proc/self/stat"), reason="needs /proc")
def test_processor_time_is_that_of_the_process() -> None:
    assert abs(activity._processor_seconds(os.getpid()) - time.process_time()) < 2
