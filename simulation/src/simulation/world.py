"""The core of the deterministic simulation: a virtual clock, a simulated network (`wires`), and hosts that run real brokers.

A `Host` is a machine whose disk, network endpoint and wall clock outlive the broker's process. A "torn" crash is a power cut,
which may lose unsynced writes. The checks are elsewhere; they register as `watchers` of starts, stops and crashes.
"""

import random
from collections.abc import Callable, Mapping
from typing import Protocol

from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import NodeClock, SimulatedClock
from tinykraft.config import BrokerConfig
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.config.sources import SHIPPED
from tinykraft.network.simulated import SimulatedNetwork, Wires
from tinykraft.node.broker import START_ERRORS, Broker, World
from tinykraft.storage.simulated import CrashMode, NodeDied, SimulatedStorage
from tinykraft.storage.simulated_nodes import RandomSource

from simulation.trace import Trace

CLUSTER_ID = "5L6g3nShT-eMCtK--X86sw"
DATA = "/data"  # every host's log directory
PORT = 9092  # the broker's listener; the controller's is PORT + 1


class Watcher(Protocol):
    """An observer of hosts."""

    def started(self, host: "Host") -> None:
        """Called when the host's broker is ready, before any client has connected."""

    def stopped(self, host: "Host") -> None:
        """Called when the host's broker has stopped cleanly."""

    def crashes(self, host: "Host", mode: CrashMode) -> None:
        """Called before the host crashes, while its disk is still unchanged."""


class Simulation:
    """A simulated world with one virtual clock, a network, and hosts that run brokers."""

    def __init__(self, seed: int | str) -> None:
        self.seed = seed
        self.clock = SimulatedClock()
        self.trace = Trace()
        self.wires = Wires(self.clock, self.rng("wires"), watch=lambda line: self.note("wires", line))
        self.hosts: dict[str, Host] = {}
        self.watchers: list[Watcher] = []
        # Whether brokers fsync before they acknowledge, as by default. Change it before any host is added.
        self.fsyncs = True
        # Whether the power of a host may fail now; if not, only its process dies.
        self.may_tear: Callable[[Host], bool] = lambda host: True

    def rng(self, purpose: str) -> random.Random:
        """Return a separate random generator for each purpose, so that an extra draw for one does not change the others."""
        return random.Random(f"{self.seed} {purpose}")

    def note(self, who: str, what: str) -> None:
        self.trace.add(self.clock.now_ms, who, what)

    def add_host(self, name: str, node_id: int, settings: Mapping[str, str]) -> "Host":
        host = self.hosts[name] = Host(self, name, node_id, settings)
        return host

    def later(self, delay_ms: int, callback: Callable[[], None]) -> None:
        self.clock.call_at(self.clock.now_ms + delay_ms, callback)

    def run_until(self, deadline_ms: int, condition: Callable[[], bool] = lambda: False) -> bool:
        """Run until a time, or until the condition holds; returns whether it does."""
        while not condition():
            due = self.clock.next_ms()
            if due is None or due > deadline_ms:
                self.clock.run_until(deadline_ms)
                return condition()
            try:
                self.clock.step()
            except NodeDied as death:  # a disk operation hit the crash that `die_within` scheduled
                next(host for host in self.hosts.values() if host.storage is death.storage).crash()
        return True


class Host:
    """One machine. After a crash its broker restarts in `restart_after_ms`, or never if that is None."""

    def __init__(self, simulation: Simulation, name: str, node_id: int, settings: Mapping[str, str]) -> None:
        self.simulation = simulation
        self.name = name
        self.clock = NodeClock(simulation.clock)
        self.storage = SimulatedStorage(self.clock)
        self.storage.has_windows_rules = True
        self.network = SimulatedNetwork(simulation.wires, name)
        self.settings = (
            SHIPPED  # the settings of Kafka's default server.properties
            | ({} if simulation.fsyncs else WITHOUT_FSYNC)
            | {
                "node.id": str(node_id),
                "listeners": f"PLAINTEXT://{name}:{PORT},CONTROLLER://{name}:{PORT + 1}",
                "controller.quorum.voters": f"{node_id}@{name}:{PORT + 1}",
                "log.dirs": DATA,
            }
            | dict(settings)
        )
        self.config = BrokerConfig(self.settings)
        self.broker: Broker | None = None
        self.ready = False
        self.paused = False
        self.opened = False  # whether the broker has opened its log directory, and so recovered the metadata log
        self.incarnations = 0  # how often the broker was started
        self.restart_after_ms: int | None = 500
        # How the crash that `die_within` has scheduled will happen: "process", or "torn" for a power cut.
        self.death: CrashMode = "process"
        # The fatal errors of the broker while it was starting, and while it was serving.
        self.not_started: list[str] = []
        self.fatal: list[str] = []
        self._rng = simulation.rng(name)

    def start(self) -> None:
        if self.broker is not None:
            return
        self.incarnations += 1
        self.ready = False
        self._note(f"starts, life {self.incarnations}")
        randomness = Randomness(f"{self.simulation.seed} {self.name} {self.incarnations}")
        self.broker = Broker(self.config, World(self.clock, randomness, self.storage, self.network), self._gave_up, CLUSTER_ID)
        try:
            self.broker.start(self._is_ready)
            self.opened = True
        except START_ERRORS as error:
            self._gave_up(str(error))

    def _is_ready(self) -> None:
        self.ready = True
        self._note("is ready")
        for watcher in self.simulation.watchers:
            watcher.started(self)

    def _gave_up(self, reason: str) -> None:
        """Record the broker's fatal error, and end its process in the next iteration of the event loop."""
        self._note(f"gave up: {reason}")
        (self.fatal if self.ready else self.not_started).append(reason)
        self.clock.call_soon(self.crash)

    def crash(self, mode: CrashMode | None = None, *, rng: RandomSource | None = None) -> None:
        """Crash the process, or the machine. `rng` decides instead of the seed how much unsynced data survives."""
        mode, self.death = mode or self.death, "process"
        if mode == "torn" and not self.simulation.may_tear(self):
            mode = "process"
        for watcher in self.simulation.watchers:
            watcher.crashes(self, mode)
        self._note(f"crashes ({mode})")
        self.clock.crash()
        self.network.crash(silently=mode == "torn")  # after a power cut, peers get no connection reset
        self.storage.crash(rng or self._rng, mode)
        self._is_down()

    def replace_disk(self) -> None:
        """Give the machine an empty disk while its broker is down. In a cluster, `Audit.replace_disk` calls this."""
        assert self.broker is None, "the broker must be down"
        self._note("gets an empty disk")
        event_counts, self.storage = self.storage.event_counts, SimulatedStorage(self.clock)
        self.storage.has_windows_rules = True
        self.storage.event_counts.update(event_counts)

    def die_within(self, operations: int, mode: CrashMode = "process") -> None:
        """Crash during a disk operation, after this many others."""
        self.death = mode
        self.storage.die_after(operations, self._rng)

    def stop(self, *, then: CrashMode = "process") -> None:
        """Stop cleanly; then the process ends, or the power fails."""
        if self.broker is None or not self.ready or self.paused:
            return
        self.ready = False
        self._note("stops")
        self.broker.stop(lambda: self._has_stopped(then))

    def _has_stopped(self, then: CrashMode) -> None:
        self._note("has stopped")
        for watcher in self.simulation.watchers:
            watcher.stopped(self)
        self.crash(then)

    def pause(self) -> None:
        """Suspend the process, while time passes and its sockets still receive."""
        self._note("pauses")
        self.paused = True
        self.clock.pause()
        self.network.pause()

    def resume(self) -> None:
        if not self.paused:
            return
        self._note("goes on")
        self.paused = False
        self.clock.resume()
        self.network.resume()

    def _is_down(self) -> None:
        self.broker = None
        self.ready = self.paused = self.opened = False
        if self.restart_after_ms is not None:
            self.simulation.later(self.restart_after_ms, self.start)

    def _note(self, what: str) -> None:
        self.simulation.note(self.name, what)
