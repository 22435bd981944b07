"""Takes a whole board through its commands while its processes imitate macOS. This does not replace a run on a Mac.

`EmbeddedBoard` starts the board with the real launcher. `noted` lists what the imitation has recorded in all processes.
"""

import socket
import zipfile
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from macos_imitation import borrow_environment, imitate_in, needs_linux, noted
from running_board import embedded_board, given_board

pytestmark = [needs_linux, pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's")]
IDLE_CONNECTIONS = 300  # More than the 256 descriptors with which a process starts on macOS.


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("brokers", "drill"), [(1, "one-post"), pytest.param(3, "leader-dies", marks=pytest.mark.soak)], ids=["one", "three"]
)
def test_board_starts_is_seeded_teaches_is_backed_up_and_stops(tmp_path: Path, brokers: int, drill: str) -> None:
    borrow_environment(venv := tmp_path / "venv")
    imitate_in(venv)
    with embedded_board(tmp_path / "data", brokers=brokers, environment={"BOARD_VENV": str(venv)}, fresh=True) as board:
        pids = {name: process["pid"] for name, process in board.processes().items()} | {"supervisor": board.supervisor_pid()}
        imitating = {pid for pid, _command in noted(venv, "started")}
        assert {name for name, pid in pids.items() if pid not in imitating} <= {"valkey"}  # Valkey is written in C.

        board.must("seed", "--small")
        with ExitStack() as connections:
            for _ in range(IDLE_CONNECTIONS):
                connections.enter_context(socket.create_connection(("127.0.0.1", urlsplit(board.urls["web"]).port)))
            assert 'href="/a/' in board.page("/b/free")
        assert "\nconfirmed: " in board.must("drill", drill, "--language", "en")
        board.must("backup", str(tmp_path / "board.zip"))
        assert zipfile.ZipFile(tmp_path / "board.zip").testzip() is None
        pids = {name: process["pid"] for name, process in board.processes().items()}

    assert [name for name, pid in pids.items() if Path(f"/proc/{pid}").exists()] == []
    assert len(noted(venv, "killpg-refused")) >= len(pids)
    assert noted(venv, "reverse-lookup") == []
    # The details name the calling files. Each that calls fsync must also flush the drive's cache.
    plain, full = ({file for _pid, file in noted(venv, event)} for event in ("fsync", "full-fsync"))
    assert plain and plain <= full
