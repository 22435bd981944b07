"""Measures how long a busy broker stalls other clients: a separate process sends ApiVersions requests in a loop."""

import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from multiprocessing import get_context
from multiprocessing.connection import Connection as Pipe

from tinykraft.cli.client.wire import Connection
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

from bench.report.table import LONGEST_WAIT, Figures

PAUSE_SECONDS, TIMEOUT_SECONDS = 0.002, 120.0
Address = tuple[str, int]


class LatencyProbe:
    """Controls the probing process. Each `measuring` block adds its longest response time to `figures`."""

    def __init__(self) -> None:
        self.figures: Figures = {}
        context = get_context("spawn")
        self._pipe, child_pipe = context.Pipe()
        self._process = context.Process(target=_ask_on_demand, args=(child_pipe,))
        self._process.start()
        child_pipe.close()
        # Wait until the process has finished its imports, so that it covers the first block from its start.
        self._pipe.recv()

    def close(self) -> None:
        self._process.kill()
        self._process.join()

    @contextmanager
    def measuring(self, name: str, address: Address) -> Iterator[None]:
        """Record the longest response time of the broker at `address` while the block runs."""
        self._pipe.send(address)
        yield
        self._pipe.send(None)
        self.figures[f"{LONGEST_WAIT} {name}, ms"] = self._pipe.recv() * 1000


def _ask_on_demand(pipe: Pipe) -> None:
    """Run the probing process. An address from the pipe starts a measurement, and the next message ends it."""
    request = ApiVersionsRequest(client_software_name="bench", client_software_version="1")
    pipe.send(None)
    while True:
        address, longest = pipe.recv(), 0.0
        # Connecting is part of the first wait.
        began = time.monotonic()
        with closing(Connection(*address, "other", TIMEOUT_SECONDS)) as connection:
            while True:
                connection.ask(request, ApiVersionsResponse)
                longest = max(longest, time.monotonic() - began)
                if pipe.poll(PAUSE_SECONDS):
                    break
                began = time.monotonic()
        pipe.recv()
        pipe.send(longest)
