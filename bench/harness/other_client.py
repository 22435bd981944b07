"""A client in a process of its own that asks a broker for its API versions again and again, and notes its longest wait."""

import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from multiprocessing import get_context
from multiprocessing.connection import Connection as Pipe

from tinykraft.cli.wire import Connection
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

from bench.report.table import LONGEST_WAIT, Figures

PAUSE_SECONDS, TIMEOUT_SECONDS = 0.002, 120.0
Address = tuple[str, int]


class OtherClient:
    """A client process that measures how long a broker keeps it waiting. `figures` gets a row for each `beside` block."""

    def __init__(self) -> None:
        self.figures: Figures = {}
        context = get_context("spawn")
        self._pipe, its_pipe = context.Pipe()
        self._process = context.Process(target=_ask_on_demand, args=(its_pipe,))
        self._process.start()
        its_pipe.close()
        # It has finished its imports, so a block is watched from its start.
        self._pipe.recv()

    def close(self) -> None:
        self._process.kill()
        self._process.join()

    @contextmanager
    def beside(self, name: str, address: Address) -> Iterator[None]:
        """Measure the longest wait at this broker while the block runs."""
        self._pipe.send(address)
        yield
        self._pipe.send(None)
        self.figures[f"{LONGEST_WAIT} {name}, ms"] = self._pipe.recv() * 1000


def _ask_on_demand(pipe: Pipe) -> None:
    """In the other process. An address in the pipe begins a measurement, and the next message ends it."""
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
