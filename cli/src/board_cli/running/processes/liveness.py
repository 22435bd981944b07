"""A liveness probe like that of Kubernetes: it notices a worker that is frozen, for example in a deadlock that holds the GIL.

The probe counts its own checks, and not the time since the last response. So a laptop that has slept for a night has missed only
one. It never blocks the supervisor: a request stays open from one check to the next, and a late response counts too.
"""

import socket
import time

from board_cli.deployment.ports import HOST

PERIOD_SECONDS = 10.0
FAILURE_THRESHOLD = 6
# The kernel accepts a local connection at once, unless the worker has left its whole backlog unanswered.
CONNECT_TIMEOUT_SECONDS = 0.2
REQUEST = b"GET /livez HTTP/1.0\r\n\r\n"
RESPONSE_BYTES_MAX = 4096


class LivenessProbe:
    """Asks one process for /livez on this port. A worker's own thread responds, however busy or stuck its other threads are."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._connection: socket.socket | None = None
        self._failures = 0
        self._check_at = time.monotonic() + PERIOD_SECONDS

    def is_frozen(self) -> bool:
        """Make a check if one is due, and return whether FAILURE_THRESHOLD checks in a row have found no response."""
        if time.monotonic() >= self._check_at:
            self._check_at = time.monotonic() + PERIOD_SECONDS
            self._check()
        return self._failures >= FAILURE_THRESHOLD

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _check(self) -> None:
        try:
            if self._connection is not None:
                self._connection.recv(RESPONSE_BYTES_MAX)
                self._failures = 0
                self.close()
            self._connection = socket.create_connection((HOST, self._port), CONNECT_TIMEOUT_SECONDS)
            self._connection.sendall(REQUEST)
            self._connection.setblocking(False)
        except (BlockingIOError, TimeoutError):
            self._failures += 1
        except OSError:  # The port is closed while the process starts or ends.
            self._failures = 0
            self.close()
