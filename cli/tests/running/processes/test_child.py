"""Tests of `Child`, the supervisor's handle on one process, with small real programs: start, readiness, signals and log.

`end_of()` is None until the process has ended, and then says how it ended. The second argument of `wait_until` names what is
awaited.
"""

import os
import signal
import socket
import sys
import threading
from pathlib import Path

import pytest
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.running.processes.child import LOG_TAIL_LINES, Child
from process_states import is_alive
from tinykraft.testing.ports import free_ports
from waiting import wait_until


def child_of(tmp_path: Path, code: str, ready_url: str | None = None, port: int = 0) -> Child:
    """Return a child that will run this Python code, with the port as its argument."""
    command = (sys.executable, "-c", code, str(port))
    # A ProcessSpec is (name, command, directory, environment, start stage, port, readiness URL).
    return Child(ProcessSpec("web", command, tmp_path / "work", {"WORD": "hello"}, 0, port, ready_url), tmp_path / "web.log")


def test_child_runs_in_its_directory_with_only_its_own_environment(tmp_path: Path) -> None:
    child = child_of(tmp_path, "import os; print(os.getcwd(), dict(os.environ).get('WORD'), 'HOME' in os.environ)")
    assert child.end_of() is None
    child.start()
    wait_until(child.end_of, "its end")
    assert child.log_path.read_text() == f"{tmp_path / 'work'} hello False\n"
    assert child.end_of() == "exit status 0"


def test_child_starts_on_a_system_without_prctl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ctypes.CDLL", lambda name: object())
    child = child_of(tmp_path, "print('hello')")
    child.start()
    wait_until(child.end_of, "its end")
    assert (child.end_of(), child.log_path.read_text()) == ("exit status 0", "hello\n")


def test_child_without_a_url_is_ready_when_its_port_is_open(tmp_path: Path) -> None:
    port = free_ports(1)[0]
    code = "import socket, sys\ns = socket.create_server(('127.0.0.1', int(sys.argv[1])))\nwhile True: s.accept()[0].close()"
    child = child_of(tmp_path, code, port=port)
    assert not child.is_ready()
    child.start()
    wait_until(child.is_ready, "the port")
    child.signal(signal.SIGKILL)
    wait_until(child.end_of, "its end")
    assert child.end_of() == "killed by SIGKILL"
    assert not child.is_ready()
    child.signal(signal.SIGTERM)  # Signalling a process that has ended is not an error.


@pytest.mark.parametrize(("status", "ready"), [(200, True), (503, False)])
def test_child_with_a_url_is_ready_only_on_a_success_status(tmp_path: Path, status: int, ready: bool) -> None:
    port = free_ports(1)[0]
    code = f"""
import http.server, socketserver, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response({status} if self.path == "/readyz" else 404)
        self.end_headers()
socketserver.TCPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
    child = child_of(tmp_path, code, f"http://127.0.0.1:{port}/readyz", port)
    child.start()
    try:
        wait_until(lambda: child.is_ready() or "GET /readyz" in child.log_path.read_text(), "an answer")
        assert child.is_ready() is ready
    finally:
        child.signal(signal.SIGKILL)
        wait_until(child.end_of, "its end")


def test_response_that_is_not_http_counts_as_not_ready(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]

        def answer() -> None:
            connection, _ = server.accept()
            connection.recv(4096)
            connection.sendall(b"no\n\n")
            connection.close()

        thread = threading.Thread(target=answer)
        thread.start()
        assert not child_of(tmp_path, "", f"http://127.0.0.1:{port}/readyz", port).is_ready()
        thread.join()


def test_signal_reaches_the_childs_whole_process_group(tmp_path: Path) -> None:
    code = "import subprocess, sys\np = subprocess.Popen(['sleep', '1000'])\nprint(p.pid, flush=True)\np.wait()"
    child = child_of(tmp_path, code)
    child.spec.env["PATH"] = os.environ["PATH"]
    child.start()
    wait_until(lambda: child.log_path.exists() and child.log_path.read_text().strip(), "its child")
    grandchild = int(child.log_path.read_text())
    child.signal(signal.SIGTERM)
    wait_until(child.end_of, "its end")
    wait_until(lambda: not is_alive(grandchild), "the grandchild's end")


def test_log_tail_is_limited_and_indented(tmp_path: Path) -> None:
    child = child_of(tmp_path, "")
    assert child.log_tail() == ""
    child.log_path.write_bytes(b"\xff" * 100_000 + b"\n" + b"".join(b"line %d\n" % number for number in range(100)))
    assert child.log_tail().splitlines() == [f"    line {number}" for number in range(100 - LOG_TAIL_LINES, 100)]


def test_log_tail_has_no_lines_of_earlier_starts(tmp_path: Path) -> None:
    child = child_of(tmp_path, "print('new')")
    child.log_path.write_text("old\n")
    child.start()
    wait_until(child.end_of, "its end")
    assert child.log_tail() == "    new"


def test_missing_program_raises_at_start(tmp_path: Path) -> None:
    child = Child(ProcessSpec("web", ("/no/such/program",), tmp_path, {}, 0, 1), tmp_path / "web.log")
    with pytest.raises(FileNotFoundError, match="/no/such/program"):
        child.start()
