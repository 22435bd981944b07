"""Runs the real code of `tinykraft rebalance` and `tinykraft decommission` on simulated connections and virtual time.

The commands block, so the simulation advances from within each of their requests and sleeps. The build of the simulation
for the browser has no command line, and leaves this file out.
"""

import argparse
import contextlib
import io
import signal
from collections.abc import Callable
from typing import Any, cast

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.commands.replicas.decommission import decommission
from tinykraft.cli.commands.replicas.rebalance import rebalance
from tinykraft.cli.failures import Failure, Unavailable
from tinykraft.cli.options import EndedBySignal
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.message import Request, Response

from simulation.script import Client  # a simulated machine with connections to the brokers
from simulation.world import PORT

COMMANDS = {"rebalance": rebalance, "decommission": decommission}
DEFAULTS = {  # the commands' options, as argparse would set them
    "dry_run": False,
    "throttle": None,
    "stall_timeout": 5,
    "topic": None,
    "replication_factor": None,
    "even_bytes": False,
}
REQUEST_TIMEOUT_MS = 2000
# Runs the simulation until a condition holds, for at most the given milliseconds.
RunFor = Callable[[int, Callable[[], object]], bool]


class _Process(Cluster):
    """The cluster client and the clock of one command. Once `is_interrupted` holds, waiting raises as if on SIGINT."""

    def __init__(self, client: Client, run_for: RunFor, is_interrupted: Callable[[], object]) -> None:
        brokers = client.rng.sample(client.brokers, len(client.brokers))
        super().__init__(",".join(f"{host}:{PORT}" for host in brokers), client.name)
        self.client, self._run_for, self._is_interrupted = client, run_for, is_interrupted
        self.clock = self  # the commands call `monotonic` and `sleep` on it

    def monotonic(self) -> float:
        return self.client.simulation.clock.now_ms / 1000

    def sleep(self, seconds: float, /) -> None:
        self.block(round(seconds * 1000), lambda: False)

    def block(self, duration_ms: int, condition: Callable[[], object]) -> None:  # advances the simulation until `condition`
        self._run_for(duration_ms, lambda: condition() or self._is_interrupted())
        if self._is_interrupted():
            raise EndedBySignal(signal.SIGINT)

    def _connection(self, address: tuple[str, int]) -> Connection:
        held = self._connections.get(address)
        if held is None or not held.usable:
            if self.client.simulation.hosts[address[0]].broker is None:
                raise Unavailable(f"no broker responds at {address[0]}")
            held = self._connections[address] = cast(Connection, _Connection(self, address[0]))
        return held


class _Connection:
    """A simulated replacement for the commands' blocking connection."""

    def __init__(self, process: _Process, host: str) -> None:
        self._process, self._host = process, host
        self.usable = True

    def wait_until_ready(self, timeout_s: float) -> bool:
        return True

    def ask(self, request: Request, response: type[Response], *, timeout_s: float | None = None) -> Response:
        outcomes: list[object] = []
        self._process.client.to(self._host).submit(request, REQUEST_TIMEOUT_MS, outcomes.append)
        self._process.block(2 * REQUEST_TIMEOUT_MS, lambda: outcomes)
        if outcomes and isinstance(outcomes[0], response):
            return outcomes[0]
        self.usable = False
        raise Unavailable(f"the broker at {self._host} does not respond")

    def close(self) -> None:
        self._process.client.disconnect(self._host)


class _Output(io.StringIO):
    """Captures a command's output, and copies it into the trace."""

    def __init__(self, client: Client) -> None:
        super().__init__()
        self._client = client

    def write(self, text: str, /) -> int:
        if text.strip():
            self._client.note(f"prints: {text.strip()}")
        return super().write(text)


def run_command(
    client: Client, run_for: RunFor, is_interrupted: Callable[[], object], name: str, **options: Any
) -> tuple[bool, str]:
    """Run a command, and return whether it succeeded and what it printed. `options` are named as in its argparse namespace."""
    client.note(f"runs {name} {options}")
    output = _Output(client)
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        try:
            with _Process(client, run_for, is_interrupted) as process:
                COMMANDS[name](process, argparse.Namespace(**DEFAULTS | options))
        except (Failure, KafkaError, EndedBySignal) as error:
            output.write("ended by a signal\n" if isinstance(error, EndedBySignal) else f"failed: {error}\n")
            return False, output.getvalue()
    return True, output.getvalue()
