"""Fault injection for a cluster of real broker processes: kills, pauses, network partitions and full disks.

Each fault is injected, confirmed and then repaired. The confirmation is that the process is gone or stopped, that another broker
reports the victim out of the ISR or no longer leading, or that nothing is acknowledged any more. A fault without an observed
effect raises AssertionError, because it would prove nothing.
"""

import random
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psutil
from crash.chaos_load import PARTITIONS, TOPIC, Load
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import Failure
from tinykraft.testing.cluster import Cluster
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from tinykraft_wire.protocol.messages.metadata import MetadataResponse
from waiting import wait_until

OFFSETS_TOPIC = "__consumer_offsets"
ASK_TIMEOUT_SECONDS = 3.0
# A silent broker is fenced after its session of 9 s; the rest is for a slow machine.
FENCED_TIMEOUT_SECONDS = 60.0
STILL_SECONDS = 1.0
TOPIC_RESOURCE = 2
# So many changes of a setting do not fit into the last block of the metadata log.
DECISIONS_PER_BLOCK = 50


class Faults:
    """Injects faults of the given `KINDS`, with random choices from `rng`, and counts them in `made`."""

    KINDS = (
        "kill the leader",
        "kill the controller",
        "kill the coordinator",
        "kill two",
        "kill all",
        "pause shortly",
        "pause past the session",
        "cut off",
        "restart one by one",
        "fill a follower",
        "fill a leader",
        "fill the controller",
    )
    # Used only in longer sequences. Each is a variation of a basic kind, or two of them at once.
    MORE_KINDS = (
        "cut one way",
        "kill during a cut",
        "kill during a pause",
        "kill after a start",
        "fill two",
        "kill the full one",
        "kill another than the full one",
    )

    def __init__(self, cluster: Cluster, rng: random.Random, load: Load) -> None:
        self._cluster = cluster
        self._rng = rng
        self._load = load
        self.made: Counter[str] = Counter()
        self.history: list[str] = []

    def plan(self, count: int) -> list[str]:
        """Return `count` faults: every basic kind once, in random order, and then all kinds repeatedly."""
        planned = self._rng.sample(self.KINDS, len(self.KINDS))
        while len(planned) < count:
            planned += self._rng.sample(self.KINDS + self.MORE_KINDS, len(self.KINDS + self.MORE_KINDS))
        return planned[:count]

    def make(self, kind: str) -> str:
        """Inject and repair one fault, and return a description of what was observed."""
        seen = getattr(self, "_" + kind.replace(" ", "_"))()
        self.made[kind] += 1
        self.history.append(f"{time.strftime('%H:%M:%S')} {kind}: {seen}")
        return self.history[-1]

    # Killing.

    def _kill_the_leader(self) -> str:
        victim = self._some_leader()
        return self._kill(victim, wait_for_fence=True)

    def _kill_the_controller(self) -> str:
        victim = self._cluster.controller_id()
        seen = self._kill(victim, wait_for_fence=self._rng.random() < 0.3)
        return f"{seen}, the controller is {self._cluster.controller_id()}"

    def _kill_the_coordinator(self) -> str:
        return self._kill(self._cluster.leader_of(OFFSETS_TOPIC, 0), wait_for_fence=self._rng.random() < 0.3)

    def _kill_two(self) -> str:
        return self._kill(*self._rng.sample(self._cluster.ids, 2))

    def _kill_all(self) -> str:
        return self._kill(*self._cluster.ids)

    def _kill(self, *victims: int, wait_for_fence: bool = False) -> str:
        seen = self._kill_only(*victims)
        if wait_for_fence:
            self._wait_until_fenced(victims[0])
            seen += ", leads nothing and is in no ISR"
        else:
            time.sleep(2 * self._rng.random())
        self._cluster.start(*victims)
        return seen

    def _kill_only(self, *victims: int) -> str:
        pids = [self._cluster.brokers[node_id].pid for node_id in victims]
        self._cluster.kill(*victims)
        for pid in pids:
            assert not psutil.pid_exists(pid), f"process {pid} is still there"
        return f"{_names(victims)} gone"

    # Pausing, cutting, restarting.

    def _pause_shortly(self) -> str:
        victim = self._rng.choice(self._cluster.ids)
        self._pause(victim)
        time.sleep(1 + 3 * self._rng.random())
        self._cluster.resume(victim)
        return f"{_names([victim])} stood still"

    def _pause_past_the_session(self) -> str:
        victim = self._some_leader()
        self._pause(victim)
        try:
            self._wait_until_fenced(victim)
        finally:
            self._cluster.resume(victim)
        return f"{_names([victim])} stood still and lost its leaders"

    def _pause(self, victim: int) -> None:
        self._cluster.pause(victim)
        process = psutil.Process(self._cluster.brokers[victim].pid)
        if not psutil.WINDOWS:  # Wine reports a suspended process as running. A long pause shows its effect there.
            wait_until(lambda: process.status() == psutil.STATUS_STOPPED, f"process {process.pid} to be stopped")

    def _cut_off(self) -> str:
        victim = self._some_leader()
        self._cluster.partition([victim], [node_id for node_id in self._cluster.ids if node_id != victim])
        try:
            self._wait_until_fenced(victim)
        finally:
            self._cluster.heal()
        return f"{_names([victim])} was cut off and lost its leaders"

    def _cut_one_way(self) -> str:
        """Drop the traffic on the victim's outgoing connections, so that it can neither fetch nor send heartbeats."""
        controller = self._cluster.controller_id()
        victim = self._rng.choice([node_id for node_id in self._cluster.ids if node_id != controller])
        for other in self._cluster.ids:
            if other != victim:
                self._cluster.cut(victim, other)
        try:
            self._wait_until_fenced(victim)
        finally:
            self._cluster.heal()
        return f"{_names([victim])} could ask nobody and lost its leaders"

    def _kill_during_a_cut(self) -> str:
        """Isolate one node and kill another, which leaves no majority, and then bring both back."""
        cut, killed, _ = self._rng.sample(self._cluster.ids, 3)
        self._cluster.partition([cut], [node_id for node_id in self._cluster.ids if node_id != cut])
        try:
            time.sleep(self._rng.random())
            seen = self._kill_only(killed)
            time.sleep(3 * self._rng.random())
        finally:
            self._cluster.heal()
        self._cluster.start(killed)
        return f"{_names([cut])} was cut off, {seen}"

    def _kill_during_a_pause(self) -> str:
        paused, killed, _ = self._rng.sample(self._cluster.ids, 3)
        self._pause(paused)
        try:
            time.sleep(self._rng.random())
            seen = self._kill_only(killed)
            time.sleep(2 * self._rng.random())
        finally:
            self._cluster.resume(paused)
        self._cluster.start(killed)
        return f"{_names([paused])} stood still, {seen}"

    def _kill_after_a_start(self) -> str:
        """Kill a leader, and as soon as it serves again, kill the leader that took over."""
        partition = self._rng.randrange(PARTITIONS)
        first = self._cluster.leader_of(TOPIC, partition)
        seen = self._kill(first, wait_for_fence=True)
        second = self._cluster.leader_of(TOPIC, partition)
        return f"{seen}; {self._kill(second)}"

    def _restart_one_by_one(self) -> str:
        for node_id in self._rng.sample(self._cluster.ids, len(self._cluster.ids)):
            pid = self._cluster.brokers[node_id].pid
            self._cluster.stop(node_id)
            assert not psutil.pid_exists(pid)
            self._wait_until_fenced(node_id)
            self._cluster.start(node_id)
        return "each was gone and led nothing meanwhile"

    # Filling disks.

    @contextmanager
    def _full(self, *victims: int) -> Iterator[None]:
        for node_id in victims:
            self._cluster.fill_disk(node_id)
        try:
            yield
        finally:
            for node_id in victims:
                self._cluster.free_disk(node_id)

    def _fill_a_follower(self) -> str:
        partition = self._rng.randrange(PARTITIONS)
        leader = self._cluster.leader_of(TOPIC, partition)
        victim = self._rng.choice([node_id for node_id in self._cluster.ids if node_id != leader])
        with self._full(victim):
            self._wait_until(lambda: victim not in self._cluster.isr_of(TOPIC, partition), f"{victim} is out of the ISR")
        return f"{_names([victim])} had no room and left the ISR of partition {partition}"

    def _fill_a_leader(self) -> str:
        partition = self._rng.randrange(PARTITIONS)
        victim = self._cluster.leader_of(TOPIC, partition)
        with self._full(victim):
            self._wait_until(lambda: self._cluster.leader_of(TOPIC, partition) != victim, f"{victim} has handed over")
            acknowledged = self._load.acknowledged[partition]
            before = len(acknowledged)
            self._wait_until(lambda: len(acknowledged) > before, f"partition {partition} takes records again")
        return f"{_names([victim])} had no room and handed partition {partition} over"

    def _fill_the_controller(self) -> str:
        """Fill the active controller's disk. It must keep working, using its reserved space."""
        victim = self._cluster.controller_id()
        with self._full(victim):
            self._wait_until(lambda: victim not in self._cluster.isr_of(TOPIC, 0), f"{victim} is out of the ISR")
            for _ in range(DECISIONS_PER_BLOCK):
                self._wait_until(self._decide_something, "the controller decides")
        return f"{_names([victim])} had no room, and {DECISIONS_PER_BLOCK} more decisions were made"

    def _decide_something(self) -> bool:
        """Change a harmless topic setting, to see whether the controller works. Returns False if it does not."""
        change = AlterableConfig(name="file.delete.delay.ms", config_operation=0, value=str(self._rng.randrange(10**5, 10**6)))
        resource = AlterConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=TOPIC, configs=[change])
        try:
            with Connections(self._cluster.bootstrap_servers, "chaos", ASK_TIMEOUT_SECONDS) as connections:
                request = IncrementalAlterConfigsRequest(resources=[resource])
                response = connections.any().ask(request, IncrementalAlterConfigsResponse)
        except (Failure, KafkaError, OSError):
            return False
        return all(result.error_code == ErrorCode.NONE for result in response.responses)

    def _fill_two(self) -> str:
        """Fill two disks, so that no majority can write and nothing is acknowledged."""
        victims = self._rng.sample(self._cluster.ids, 2)
        with self._full(*victims):
            self._wait_until_still(*range(PARTITIONS))
            time.sleep(3 * self._rng.random())
        return f"{_names(victims)} had no room and nothing was acknowledged"

    def _kill_the_full_one(self) -> str:
        """Kill and restart a broker while its disk is full. It must serve at once, or as soon as there is space."""
        victim = self._some_leader()
        with self._full(victim), ThreadPoolExecutor(1) as pool:
            time.sleep(self._rng.random())
            seen = self._kill_only(victim)
            starting = pool.submit(self._cluster.start, victim)
            time.sleep(3 * self._rng.random())
            self._cluster.free_disk(victim)
            starting.result()
        return f"{seen}, started without room"

    def _kill_another_than_the_full_one(self) -> str:
        full, killed, _ = self._rng.sample(self._cluster.ids, 3)
        with self._full(full):
            time.sleep(self._rng.random())
            seen = self._kill_only(killed)
            time.sleep(3 * self._rng.random())
        self._cluster.start(killed)
        return f"{_names([full])} had no room, {seen}"

    def _wait_until_still(self, *partitions: int) -> None:
        """Wait until nothing has been acknowledged in these partitions for a second."""

        def count() -> int:
            return sum(len(self._load.acknowledged[partition]) for partition in partitions)

        before, since = count(), time.monotonic()
        deadline = since + FENCED_TIMEOUT_SECONDS
        while time.monotonic() < since + STILL_SECONDS:
            assert time.monotonic() < deadline, f"partitions {partitions} still get acknowledgements"
            time.sleep(0.02)
            if count() != before:
                before, since = count(), time.monotonic()

    # Observing the cluster.

    def _some_leader(self) -> int:
        return self._cluster.leader_of(TOPIC, self._rng.randrange(PARTITIONS))

    def _wait_until_fenced(self, victim: int) -> None:
        """Wait until another broker reports that `victim` leads nothing and is in no ISR."""

        def look() -> bool:
            for other in self._cluster.ids:
                metadata = None if other == victim else self.view(other)
                if metadata is not None:
                    states = [state for topic in metadata.topics for state in topic.partitions]
                    if states and all(state.leader_id not in (-1, victim) and victim not in state.isr_nodes for state in states):
                        return True
            return False

        self._wait_until(look, f"broker {victim} is out of all ISRs")

    @staticmethod
    def _wait_until(condition: Callable[[], object], what: str) -> None:
        wait_until(condition, what, FENCED_TIMEOUT_SECONDS)

    def view(self, node_id: int) -> MetadataResponse | None:
        """The metadata as this broker has it; None when it does not answer."""
        broker = self._cluster.brokers[node_id]
        try:
            with Connections(broker.bootstrap_servers, "chaos", ASK_TIMEOUT_SECONDS) as connections:
                return connections.metadata([TOPIC, OFFSETS_TOPIC])
        except (Failure, KafkaError, OSError):
            return None

    def diagnosis(self) -> str:
        """Describe each broker's view of the cluster, for a failure message."""
        lines = [*self.history]
        for node_id in self._cluster.ids:
            metadata = self.view(node_id)
            if metadata is None:
                lines.append(f"broker {node_id} does not answer; running: {self._cluster.brokers[node_id].running}")
                continue
            lines.append(
                f"broker {node_id}: controller {metadata.controller_id}, brokers {[each.node_id for each in metadata.brokers]}"
            )
            for topic in metadata.topics:
                for state in topic.partitions:
                    where = f"{topic.name}-{state.partition_index}"
                    lines.append(f"  {where}: leader {state.leader_id} epoch {state.leader_epoch} ISR {state.isr_nodes}")
        for node_id in self._cluster.ids:
            lines.append(f"--- the log of broker {node_id}, {self._cluster.brokers[node_id].log_path}")
            lines.append(self._cluster.brokers[node_id].log_tail())
        return "\n".join(lines)


def _names(ids: tuple[int, ...] | list[int]) -> str:
    return "broker " + ", ".join(str(node_id) for node_id in ids)
