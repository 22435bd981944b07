"""Runs a code example of the documentation against three fresh simulated brokers, and returns its output.

An example is a few lines of Python that may use top-level `await` and the methods of `Names` as global functions. Time is
simulated and the seed is fixed, so nobody waits and every reader gets the same output.
"""

import ast
import io
import logging
import traceback
from collections.abc import Awaitable, Generator, Iterator
from contextlib import contextmanager, redirect_stdout
from typing import Any
from uuid import UUID

from simulation.cluster import Cluster as ClusterUnderTest
from simulation.oracle import InvariantBroken
from simulation.script import Step
from simulation.simple_client import ACKS, SimpleClient, Written
from simulation.world import Simulation

from playground.values import Cluster

TIMEOUT_MS = 120_000  # An example that waits longer than this in simulated time is considered stuck.
NAME = "<example>"  # The file name under which an example is compiled, and by which its frames are found in a traceback.


class Waits(Awaitable[Any]):
    """Makes a script of the simulation awaitable. A script is a generator that yields each `Step` that it waits for."""

    def __init__(self, script: Generator[Step, Any, Any]) -> None:
        self._script = script

    def __await__(self) -> Generator[Step, Any, Any]:
        return (yield from self._script)


class Names:
    """The functions that an example may call. `under_test` has the simulated brokers, and `_cluster` only reads their state."""

    def __init__(self, simulation: Simulation, under_test: ClusterUnderTest) -> None:
        self._simulation = simulation
        self._under_test = under_test
        self._cluster = Cluster(simulation, under_test.hosts, under_test.oracle, ())
        self._client = SimpleClient(simulation, "example", under_test.brokers)

    def all(self) -> dict[str, Any]:  # The globals of an example: the other public methods, by name.
        return {name: getattr(self, name) for name in dir(self) if not name.startswith("_") and name != "all"}

    def create_topic(self, name: str, partitions: int = 3) -> Awaitable[UUID]:
        """Create a topic with three replicas of each partition."""
        return Waits(self._client.create_topic(name, partitions))

    def produce(self, topic: str, key: str, value: str, acks: int | str = "all") -> Awaitable[Written]:
        """Write a record, retrying until it is acknowledged, and return its partition and offset."""
        if acks not in ACKS:
            raise ValueError(f"acks={acks!r} is not allowed; {' or '.join(map(repr, ACKS))} is")
        return Waits(self._client.produce(topic, key, value, acks))

    def read(self, topic: str, partition: int, offset: int = 0) -> Awaitable[list[str]]:
        return Waits(self._client.read(topic, partition, offset))

    def sleep(self, seconds: float) -> Awaitable[None]:
        def script() -> Generator[Step, Any, None]:
            yield self._client.sleep(round(seconds * 1000))

        return Waits(script())

    def kill(self, broker: int) -> None:
        """Kill a broker, as `kill -9` does."""
        self._under_test.nodes[broker].crash()

    def start(self, broker: int) -> None:
        self._under_test.nodes[broker].start()

    def leader(self, topic: str, partition: int) -> int | None:
        return self._cluster.leader(topic, partition)

    def isr(self, topic: str, partition: int) -> list[int]:
        """Return the ids of a partition's in-sync replicas."""
        return sorted(self._cluster.isr(topic, partition))

    def partition_of(self, topic: str, key: str) -> int:
        return self._client.partition_of(topic, key)


def run(code: str, seed: int | str) -> str:
    """Run an example, and return what it printed, followed by its error if it failed."""
    simulation = Simulation(f"example {seed}")
    under_test = ClusterUnderTest(simulation, "cluster")
    under_test.start()
    for host in under_test.hosts:
        host.restart_after_ms = None  # A killed broker stays down until the example starts it.
    names = Names(simulation, under_test)
    output = io.StringIO()
    ended: list[bool] = []  # Gets an element when the example has finished.

    async def example() -> None:
        try:
            coroutine = eval(compile(code, NAME, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names.all())
            if coroutine is not None:  # Code without `await` has already run, and `eval` has returned None.
                await coroutine
        except InvariantBroken:  # The simulation has found a bug in the broker, which is no error of the example.
            raise
        except (Exception, SystemExit) as error:  # noqa: BLE001 - any error in the user's code is shown to them
            output.write(_format_error(error))
        ended.append(True)

    with redirect_stdout(output), _silent_brokers():
        simulation.run_until(TIMEOUT_MS, lambda: all(host.ready for host in under_test.hosts))
        names._client.spawn(example())  # type: ignore[arg-type]
        deadline_ms = simulation.clock.now_ms + TIMEOUT_MS
        if not simulation.run_until(deadline_ms, lambda: bool(ended)):
            output.write(f"It has waited for {TIMEOUT_MS // 1000} simulated seconds, and nothing came.\n")
    return output.getvalue()


@contextmanager
def _silent_brokers() -> Iterator[None]:
    """Silence the brokers' log, which is not part of the example's output."""
    logger = logging.getLogger("tinykraft")
    level = logger.level
    logger.setLevel(logging.CRITICAL)
    try:
        yield
    finally:
        logger.setLevel(level)


def _format_error(error: BaseException) -> str:
    """Format an exception with its line in the example, instead of a traceback."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == NAME]
    where = f"line {frames[-1].lineno}: " if frames else ""
    return where + "".join(traceback.format_exception_only(error))
