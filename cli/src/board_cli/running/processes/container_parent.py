"""The first process of a container under Docker Compose. It runs one child, which drills (failure experiments) may interrupt.

Usage: `python3 container_parent.py [--on-demand] COMMAND...`. It imports only the standard library, because the broker's image
has nothing else of the board. Where drills are off (`drills_are_on`), it replaces itself with the command (ADR 0032).

Docker must see the container as if the child were its first process. So SIGTERM and SIGINT are passed on, and when the child
exits, this process exits with the same status. Only a child that a drill has ended is started again.

A request is one line of JSON with `key` and `action`, and so is its response. The key is that of the drill which is running; the
drill has written the key's digest to a volume. A fault is a lease: it lasts while the client keeps its connection open and sends
heartbeats on it. So a drill that is killed or paused leaves nothing broken.
"""

import contextlib
import hashlib
import hmac
import ipaddress
import json
import os
import selectors
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

PORT = 9500  # It is not published, so only the project's containers reach it.
KEY_DIGEST_FILE = Path("/drill-key/sha256")
ON_DEMAND = "--on-demand"  # With this option, the child runs only during a START lease.
# The actions that are leases: do not restart the child, stop it with SIGSTOP, or run a child that is on demand.
HOLD, SUSPEND, START = LEASES = ("hold", "suspend", "start")
KILL, TERMINATE = "kill", "terminate"
STATE, LOG = "state", "log"  # These change nothing. LOG returns the child's output from the byte offset `since`.
SIGNALS = {KILL: signal.SIGKILL, TERMINATE: signal.SIGTERM}
STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)  # The children handle no others, and a container's first process ignores those.
LEASE_SECONDS = 20.0  # A connection is closed after this long without a request or a heartbeat.
SEND_SECONDS = 2.0
CONNECTIONS_MAX = 16
REQUEST_BYTES_MAX = 1024
LOG_BYTES_MAX = 256 << 10
READ_BYTES = 64 << 10


def drills_are_on(environment: Mapping[str, str]) -> bool:
    """Return whether the board is a learner's own: not a club's, without a public URL or a proxy, and published on loopback."""
    is_club = environment.get("BOARD_MODE", "").strip().lower() == "club"
    if is_club or environment.get("BOARD_PUBLIC_URL", "").strip() or environment.get("BOARD_PROXY", "").strip():
        return False
    try:
        return ipaddress.ip_address(environment.get("BOARD_COMPOSE_ADDRESS", "").strip("[]")).is_loopback
    except ValueError:  # Only docker-compose.yml sets the variable.
        return False


def digest(key: str) -> str:
    return hashlib.sha256(key.encode(errors="replace")).hexdigest()


@dataclass
class Client:
    """One connection. `action` is empty until its request has arrived."""

    deadline: float
    received: bytes = b""
    action: str = ""


class Parent:
    """Runs the child and serves requests, in one thread."""

    def __init__(self, command: Sequence[str], listener: socket.socket, digest_file: Path, *, on_demand: bool) -> None:
        self._command, self._listener, self._digest_file, self._on_demand = command, listener, digest_file, on_demand
        self._child: subprocess.Popen[bytes] | None = None
        self._is_ended_by_drill = self._is_stopping = False
        self._clients: dict[socket.socket, Client] = {}
        # The child logs to standard error. That passes through a pipe, so that a drill can read its end too.
        self._log_reader, self._log_writer = os.pipe()
        self._log, self._log_end = b"", 0
        self._signal_reader, signal_writer = os.pipe()
        for descriptor in (self._log_reader, signal_writer):
            os.set_blocking(descriptor, False)
        signal.set_wakeup_fd(signal_writer)  # Python writes the number of each handled signal to this pipe.
        for number in (*STOP_SIGNALS, signal.SIGCHLD):
            signal.signal(number, lambda number, frame: None)
        listener.setblocking(False)
        self._selector = selectors.DefaultSelector()
        self._selector.register(listener, selectors.EVENT_READ, self._accept)
        self._selector.register(self._log_reader, selectors.EVENT_READ, self._copy_log)
        self._selector.register(self._signal_reader, selectors.EVENT_READ, self._pass_signals_on)

    def run(self) -> int:
        """Serve until the container should exit, and return its exit status."""
        while (status := self._supervise()) is None:
            deadline = min((client.deadline for client in self._clients.values()), default=None)
            for key, _ in self._selector.select(None if deadline is None else deadline - time.monotonic()):
                key.data()
            for connection in [connection for connection, client in self._clients.items() if client.deadline < time.monotonic()]:
                self._close(connection)
        self._copy_log()
        return status

    def _supervise(self) -> int | None:
        """Reap the child, and start it if it should run. Return an exit status if the container should exit."""
        self._reap_orphans()
        if self._child is not None:
            code = self._child.poll()
            if code is None:
                return None
            if self._is_stopping or not self._is_ended_by_drill:
                return code if code >= 0 else 128 - code  # Docker reports the death by signal N as 128 + N.
            self._child = None
            self._is_ended_by_drill = False
        if self._is_stopping:
            return 0
        if self._is_leased(HOLD):
            return None
        if self._is_leased(START) or not self._on_demand:
            self._child = subprocess.Popen(self._command, stderr=self._log_writer)
        return None

    def _reap_orphans(self) -> None:
        """A container's first process inherits every orphan, which stays a zombie until it is waited for."""
        with contextlib.suppress(ChildProcessError):  # There is no child at all.
            while True:
                pid, status = os.waitpid(-1, os.WNOHANG)
                if pid == 0:
                    return
                if self._child is not None and pid == self._child.pid:
                    self._child.returncode = os.waitstatus_to_exitcode(status)  # Popen cannot wait for it a second time.

    def _is_leased(self, action: str) -> bool:
        return any(client.action == action for client in self._clients.values())

    def _signal(self, number: int) -> None:
        if self._child is not None:
            self._child.send_signal(number)

    def _end_child(self, number: int) -> None:
        self._is_ended_by_drill = self._child is not None
        self._signal(number)

    def _pass_signals_on(self) -> None:
        for number in os.read(self._signal_reader, READ_BYTES):
            if number in STOP_SIGNALS:
                self._is_stopping = True
                self._signal(number)
                self._signal(signal.SIGCONT)  # A suspended child must continue in order to shut down.

    def _copy_log(self) -> None:
        with contextlib.suppress(BlockingIOError):
            data = os.read(self._log_reader, READ_BYTES)
            self._log, self._log_end = (self._log + data)[-LOG_BYTES_MAX:], self._log_end + len(data)
            sys.stderr.buffer.write(data)
            sys.stderr.buffer.flush()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):  # The client has left already.
            connection, _ = self._listener.accept()
            if len(self._clients) >= CONNECTIONS_MAX:
                connection.close()
                return
            connection.settimeout(SEND_SECONDS)
            self._clients[connection] = Client(time.monotonic() + LEASE_SECONDS)
            self._selector.register(connection, selectors.EVENT_READ, lambda: self._receive(connection))

    def _receive(self, connection: socket.socket) -> None:
        client = self._clients[connection]
        try:
            data = connection.recv(REQUEST_BYTES_MAX)
            if not client.action:
                client.received += data
                if data and b"\n" not in data and len(client.received) < REQUEST_BYTES_MAX:
                    return
                connection.sendall(json.dumps(self._respond(client)).encode() + b"\n")
        except OSError:
            data = b""
        if data and client.action in LEASES:
            client.deadline = time.monotonic() + LEASE_SECONDS
        else:
            self._close(connection)

    def _respond(self, client: Client) -> dict[str, Any]:
        try:
            request = json.loads(client.received)
            key, action, since = str(request["key"]), str(request["action"]), int(request.get("since", 0))
        except (ValueError, KeyError, TypeError, OverflowError, RecursionError):
            return {"error": "a request is one line of JSON with the fields key and action"}
        if not self._accepts(key):
            return {"error": "this is not the key of the running drill"}
        if action not in (*LEASES, *SIGNALS, STATE, LOG):
            return {"error": f"there is no action {action!r}"}
        client.action = action
        if action in SIGNALS:
            self._end_child(SIGNALS[action])
        elif action == SUSPEND:
            self._signal(signal.SIGSTOP)
        elif action == LOG:
            self._copy_log()
            return {"text": self._log[max(0, len(self._log) - (self._log_end - since)) :].decode(errors="replace")}
        return {"pid": self._child and self._child.pid, "log_end": self._log_end, "remote_ports": _remote_ports()}

    def _accepts(self, key: str) -> bool:
        try:
            return hmac.compare_digest(digest(key).encode(), self._digest_file.read_bytes())
        except OSError:  # No drill is running.
            return False

    def _close(self, connection: socket.socket) -> None:
        """Close a connection, and end its lease."""
        action = self._clients.pop(connection).action
        self._selector.unregister(connection)
        connection.close()
        if action == SUSPEND and not self._is_leased(SUSPEND):
            self._signal(signal.SIGCONT)
        elif action == START and self._on_demand and not self._is_leased(START):
            self._end_child(signal.SIGTERM)


def _remote_ports() -> list[int]:
    """Return the remote ports of the container's TCP connections. Linux lists them as ADDRESS:PORT in hexadecimal."""
    rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()[1:]]
    return sorted({int(remote.rpartition(":")[2], 16) for _, _, remote, *_ in rows})


def main(arguments: Sequence[str]) -> int:
    on_demand = arguments[0] == ON_DEMAND
    command = list(arguments[1:] if on_demand else arguments)
    if not drills_are_on(os.environ):
        command = ["sleep", "infinity"] if on_demand else command
        os.execvp(command[0], command)
    return Parent(command, socket.create_server(("", PORT)), KEY_DIGEST_FILE, on_demand=on_demand).run()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
