"""Examples of the documentation, run against three brokers of their own: the same lines, the same output, for every reader.

An example is a few lines of Python with `await` at the top, and the names of `Names`. Time is simulated, so that nobody waits.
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

# A longer wait would never end.
TIMEOUT_MS = 120_000
NAME = "<example>"


class Waits(Awaitable[Any]):
    """A script of the simulation, for `await`."""

    def __init__(self, script: Generator[Step, Any, Any]) -> None:
        self._script = script

    def __await__(self) -> Generator[Step, Any, Any]:
        return (yield from self._script)


class Names:
    """What an example may use."""

    def __init__(self, simulation: Simulation, house: ClusterUnderTest) -> None:
        self._simulation = simulation
        self._under_test = house
        self._cluster = Cluster(simulation, house.hosts, house.oracle, ())
        self._client = SimpleClient(simulation, "example", house.brokers)

    def all(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in dir(self) if not name.startswith("_") and name != "all"}

    # What is waited for.

    def create_topic(self, name: str, partitions: int = 3) -> Awaitable[UUID]:
        """A topic with three replicas of each partition."""
        return Waits(self._client.create_topic(name, partitions))

    def produce(self, topic: str, key: str, value: str, acks: int | str = "all") -> Awaitable[Written]:
        """Write a record, again and again until it is taken; where it stands."""
        if acks not in ACKS:
            raise ValueError(f"acks={acks!r} is not allowed; {' or '.join(map(repr, ACKS))} is")
        return Waits(self._client.produce(topic, key, value, acks))

    def read(self, topic: str, partition: int, offset: int = 0) -> Awaitable[list[str]]:
        return Waits(self._client.read(topic, partition, offset))

    def sleep(self, seconds: float) -> Awaitable[None]:
        def script() -> Generator[Step, Any, None]:
            yield self._client.sleep(round(seconds * 1000))

        return Waits(script())

    # What is done or seen at once.

    def kill(self, broker: int) -> None:
        """As `kill -9` does."""
        self._under_test.nodes[broker].crash()

    def start(self, broker: int) -> None:
        self._under_test.nodes[broker].start()

    def leader(self, topic: str, partition: int) -> int | None:
        return self._cluster.leader(topic, partition)

    def isr(self, topic: str, partition: int) -> list[int]:
        """Whose logs are complete."""
        return sorted(self._cluster.isr(topic, partition))

    def partition_of(self, topic: str, key: str) -> int:
        return self._client.partition_of(topic, key)


def run(code: str, seed: int | str) -> str:
    """What an example prints, or what is wrong with it."""
    simulation = Simulation(f"example {seed}")
    under_test = ClusterUnderTest(simulation, "cluster")
    under_test.start()
    for host in under_test.hosts:
        host.restart_after_ms = None
    names = Names(simulation, under_test)
    output = io.StringIO()
    ended: list[bool] = []

    async def example() -> None:
        try:
            made = eval(compile(code, NAME, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names.all())
            if made is not None:
                await made
        except InvariantBroken:
            raise
        except (Exception, SystemExit) as error:  # noqa: BLE001 - the reader's own
            output.write(_told(error))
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
    """What they write into their logs is no output of the example."""
    logger = logging.getLogger("tinykraft")
    level = logger.level
    logger.setLevel(logging.CRITICAL)
    try:
        yield
    finally:
        logger.setLevel(level)


def _told(error: BaseException) -> str:
    """An error without the lines of this module."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == NAME]
    where = f"line {frames[-1].lineno}: " if frames else ""
    return where + "".join(traceback.format_exception_only(error))
