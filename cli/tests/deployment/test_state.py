"""Tests of the supervisor's state file, which counts only while its writer holds the data directory's lock.

`State` has the supervisor's pid, base port, external broker, number of brokers, phase and processes. A `ProcessState` has a name,
status, pid and number of restarts.
"""

import os
from pathlib import Path

import pytest
from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, State, require_running, running_state
from board_cli.errors import CliError


def test_saved_state_loads_unchanged(tmp_path: Path) -> None:
    state = State(1, 8000, "other:9092", 1, "ready", [ProcessState("broker", "ready", 2, 3)])
    path = tmp_path / "state.json"
    state.save(path)
    assert State.load(path) == state
    assert list(tmp_path.iterdir()) == [path]


@pytest.mark.parametrize(
    "content", [None, "", "{", "[]", "null", "{}", '{"pid": 1, "processes": [{"x": 1}]}', '{"pid":1,"new":2,"processes":[]}']
)
def test_missing_or_invalid_file_loads_as_none(tmp_path: Path, content: str | None) -> None:
    path = tmp_path / "state.json"
    if content is not None:
        path.write_text(content)
    assert State.load(path) is None


def test_state_of_a_killed_supervisor_is_ignored(tmp_path: Path) -> None:
    """This holds even if its process id has been reused."""
    layout = Layout(tmp_path)
    layout.paths.lock_file.parent.mkdir()
    layout.paths.lock_file.write_text(str(os.getpid()))
    State(os.getpid(), 8000, phase="ready").save(layout.paths.state_file)
    assert running_state(layout) is None
    with pytest.raises(CliError, match="no board is running"):
        require_running(tmp_path)


def test_new_supervisor_counts_as_starting_until_it_writes_its_state(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    layout.paths.lock_file.parent.mkdir()
    State(1, 9000, phase="ready").save(layout.paths.state_file)  # left by a killed one
    held = lock.take(layout.paths.lock_file)
    try:
        state = running_state(layout)
        assert state is not None
        assert (state.pid, state.phase) == (os.getpid(), "starting")
        State(os.getpid(), 18000, "other:9092", phase="ready").save(layout.paths.state_file)
        found, state = require_running(tmp_path)
        assert (found, state.phase) == (Layout(tmp_path, 18000, "other:9092"), "ready")
    finally:
        held.release()


def test_unreadable_data_directory_is_reported(tmp_path: Path) -> None:
    (tmp_path / "run").write_text("a file")
    with pytest.raises(CliError, match=f"{tmp_path} cannot be read"):
        require_running(tmp_path)
