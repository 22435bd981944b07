"""A simulation run that follows a fault script, and the helpers with which scripts wait for states and inject faults.

A script is a function that takes the scenario. It starts when all clients are working. When it returns, every fault is repaired
and the run ends with the usual checks. The helpers here work for a single broker as well as for a cluster.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Self

from tinykraft.storage.simulated_nodes import Inode

from simulation.disk_view import PartitionKey
from simulation.oracle import InvariantBroken
from simulation.producer import Pace
from simulation.scenario import Scenario
from simulation.script import Client, Script  # a Script is a generator; `yield` waits like `await`
from simulation.trace import replay_command
from simulation.world import DATA, Host

WAIT_MS_MAX = 30_000
TOPIC = "article-topic"  # the topic that scripts use. Both consumer groups read it


class Stuck(InvariantBroken):
    """Raised when a state that a script waits for is not reached in time."""


class _NothingSurvives:
    """A fake source of randomness, with which a power cut leaves only what was fsynced."""

    def randrange(self, stop: int, /) -> int:
        return 0

    def randbytes(self, n: int, /) -> bytes:
        return bytes(n)


def name_of(script: Callable[..., None]) -> str:
    """The name by which a script is run."""
    return script.__name__.replace("_", "-")


class ScriptedScenario(Scenario):
    """A run that follows a script instead of random faults. `kind` gives the brokers and clients."""

    random_faults = False
    # With a fast network and steady producers, every partition gets records well within any timeout of the brokers.
    delays_ms = (2,)  # the longest network delay
    segments_ms = (1500,)  # the topics' segment.ms
    pace = Pace(records_max=4, pause_ms_max=400, long_every=300)

    def __init__(self, script: Callable[[Self], None], kind: str, seed: int | str) -> None:
        super().__init__(seed, kind)
        self._script: Callable[[Any], None] = script
        self.wires = self.simulation.wires  # the simulated network

    @property
    def replay_command(self) -> str:
        return replay_command(name_of(self._script), self.seed)

    def _run(self) -> None:
        stuck = None
        try:
            self.wait_until("all clients are at work", self._is_at_work)
            self._script(self)
        except Stuck as error:
            # Run the final checks first, because they may reveal the cause.
            stuck = error
        self.plan.mend()  # ends all faults
        for host in self.hosts:
            host.start()
        self._finish()
        if stuck is not None:
            raise stuck

    def _is_at_work(self) -> bool:
        """Return whether every consumer has its partitions, and the groups have committed offsets for all of them."""
        generations = {(member.group, member.generation) for member in self.consumers}
        if len(generations) != len(self.groups) or not all(member.positions for member in self.consumers):
            return False
        return all(
            self.oracle.settled(member.group, *partition) >= 0 for member in self.consumers for partition in member.positions
        )

    def wait_until(self, state: str, condition: Callable[[], object]) -> None:
        """Run the simulation just until the condition holds, which `state` describes. Raises Stuck on timeout."""
        limit_ms = min(WAIT_MS_MAX, self.under_test.served_within_ms)
        if not self._run_for(limit_ms, condition):
            raise Stuck(f"the script has waited in vain for {limit_ms} ms until {state}")
        self.simulation.note("script", state)

    def wait_for_more(self, what: str, count: Callable[[], int], more: int = 1) -> None:
        """Run until `count()` has grown by `more`."""
        wanted = count() + more
        self.wait_until(f"there are more {what}", lambda: count() >= wanted)

    def let_pass(self, duration_ms: int) -> None:
        """Run the simulation for this long."""
        self._run_for(duration_ms, lambda: False)

    def _run_for(self, duration_ms: int, condition: Callable[[], object]) -> bool:
        return self.simulation.run_until(self.simulation.clock.now_ms + duration_ms, lambda: bool(condition()))

    def complete(self, what: str, client: Client, request: Script) -> Any:
        """Run a client's generator `request` to its end, and return its result. `what` describes it in the event log."""
        results = []

        def ask() -> Script:
            results.append((yield from request))

        client.spawn(ask())
        self.wait_until(f"{client.name} has {what}", lambda: results)
        return results[0]

    def wait_for_observer(self) -> None:
        """Run until the observer, a client that polls topics and group offsets, has done one whole new round of checks."""
        self.wait_for_more("checks by the observer", lambda: self.observer.checks, 2)

    @property
    def partition(self) -> PartitionKey:
        """The first partition of TOPIC."""
        return self.topics[TOPIC][0], 0

    def newest_segment(self, host: Host) -> tuple[str, Inode]:
        """The path and the file of the active segment of `partition`."""
        directory = f"{DATA}/{TOPIC}-0"
        files = host.storage.inside(directory)
        name = max(name for name in files if name.endswith(".log"))
        file = files[name]
        assert isinstance(file, Inode)
        return f"{directory}/{name}", file

    # Faults. A broker stays down until the script starts it, or ends.

    def kill(self, host: Host) -> None:
        """Kill a broker's process, and drop the data that it has sent but that has not arrived yet."""
        for transport in list(self.wires.transports.values()):
            if transport.remote[0] == host.name:
                transport.cut()
        host.restart_after_ms = None
        host.crash("process")
        self._count("kill")

    def cut_power(self, host: Host) -> None:
        """Cut a host's power, which loses everything that was not fsynced."""
        host.restart_after_ms = None
        host.crash("torn", rng=_NothingSurvives())
        self._count("tear")

    def _count(self, fault: str) -> None:  # for the run's statistics of faults
        self.plan.struck[fault] = self.plan.struck.get(fault, 0) + 1

    def lose_an_acknowledgement(self, leader: Host) -> None:
        """Block the leader's responses to the idempotent producer, until a consumer has read an unacknowledged record."""
        producer = next(candidate for candidate in self.producers if candidate.topic == TOPIC and candidate.idempotent)
        records, prefix = self.oracle.partition(*self.partition), f"{producer.lanes[0].name}/".encode()
        start = max(records.known) + 1
        self.wires.part(leader.name, producer.name)  # blocks this direction only

        def is_read_and_unanswered() -> bool:
            offsets = range(start, max(records.known) + 1)
            return any(
                offset not in records.acknowledged and records.known.get(offset, b"").startswith(prefix) for offset in offsets
            )

        self.let_pass(1)  # a response that has arrived may not have been handled yet
        self.wait_until("a record is committed, and its producer does not know", is_read_and_unanswered)

    @contextmanager
    def consumers_paused(self) -> Iterator[None]:
        """Pause all consumers, so that no commit changes the offsets that a fault has left."""
        for consumer in self.consumers:
            consumer.network.pause()
        try:
            yield
        finally:
            for consumer in self.consumers:
                consumer.network.resume()
