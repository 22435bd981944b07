"""Injects random faults into simulated brokers until a deadline, and then repairs everything.

Faults are chosen by name, so that a test can select them. In the names, "tear" is a power cut that loses unsynced writes,
"within" means during a disk operation, "cut" closes connections, and "part" is a network partition. To "strike" is to inject a
fault. An *aimed* fault is held back until a client reaches a critical step, such as a commit.
"""

import random
from collections.abc import Callable, Sequence

from simulation.world import Host, Simulation

PROCESS_DEATHS = ("kill", "cut-kill", "kill-within", "kill-within", "kill-within")  # a repeated name is drawn more often
CLEAN_STOPS = ("stop",)
MACHINE_DEATHS = ("tear", "stop-tear", "tear-within", "tear-within")
NETWORK_FAULTS = ("cut", "part")
DISK_FAULTS = ("slow-fsync", "disk-full")
PAUSE_MS = (200, 4000)  # the range of the interval between two faults
RESTART_MS = (50, 2000)  # the range of a crashed broker's downtime
OPERATIONS_MAX = 60  # a "within" fault crashes the host in one of this many next disk operations
USUAL_FSYNC_MS = 2
# An aimed fault waits at most AIM_MS for a critical step, and follows it within AIM_DELAYS network delays.
AIM_MS, AIM_DELAYS, AIM_DELAY_MS_MAX = 700, 8, 200


class FaultPlan:
    """Draws faults and their times from the simulation's seed. `struck` counts the injected faults by name."""

    def __init__(self, simulation: Simulation, hosts: Sequence[Host], faults: Sequence[str], until_ms: int) -> None:
        self._simulation = simulation
        self._hosts = hosts
        self._faults = faults
        self._until_ms = until_ms
        self._rng: random.Random = simulation.rng("faults")
        self.struck: dict[str, int] = {}
        self.over = False
        self.pause_ms = PAUSE_MS
        # The fraction of the faults that are aimed, which means that they wait for `strike_if_aimed`.
        self.aimed = 0.0
        self._is_aimed = False
        if faults:
            self.begin(faults)

    def begin(self, faults: Sequence[str], until_ms: int | None = None) -> None:
        """Start injecting faults. This is for a plan that was created without any."""
        self._faults, self._until_ms = faults, until_ms or self._until_ms
        self._next()

    def _next(self) -> None:
        aims = self.aimed and self._rng.random() < self.aimed
        self._simulation.later(self._rng.randint(*self.pause_ms), self._aim if aims else self._strike)

    def _aim(self) -> None:
        self._is_aimed = True
        self._simulation.later(AIM_MS, self.strike_if_aimed)

    def strike_if_aimed(self) -> None:
        """Inject the aimed fault soon, if one is waiting. Clients call this before a critical step."""
        if self._is_aimed:
            self._is_aimed = False
            within_ms = min(AIM_DELAYS * self._simulation.wires.delay_ms_max, AIM_DELAY_MS_MAX)
            self._simulation.later(self._rng.randint(0, within_ms), self._strike)

    def count(self, fault: str, where: str) -> None:  # counts an injected fault and writes it to the run's trace
        self.struck[fault] = self.struck.get(fault, 0) + 1
        self._simulation.note("faults", f"{fault} at {where}")

    def _strike(self) -> None:
        if self._simulation.clock.now_ms >= self._until_ms:
            self.mend()
            return
        host = self._rng.choice(self._hosts)
        host.restart_after_ms = self._rng.randint(*RESTART_MS)
        host.clock.wall_offset_ms = self._rng.randint(-500, 500)  # clock skew
        fault = self._rng.choice(self._faults)
        self.count(fault, host.name)
        self._strikes()[fault](host)
        self._next()

    def _strikes(self) -> dict[str, Callable[[Host], None]]:
        """Return the function that injects each fault into a host, by the fault's name."""
        return {
            "kill": self._kill,
            "cut-kill": self._cut_and_kill,
            "kill-within": lambda host: host.die_within(self._rng.randrange(OPERATIONS_MAX)),
            "stop": lambda host: host.stop(),
            "tear": lambda host: host.crash("torn") if host.broker is not None else None,
            "stop-tear": lambda host: host.stop(then="torn"),
            "tear-within": lambda host: host.die_within(self._rng.randrange(OPERATIONS_MAX), "torn"),
            "cut": self._cut,
            "part": self._part,
            "slow-fsync": self._slow,
            "disk-full": self._fill,
        }

    def _kill(self, host: Host) -> None:
        if host.broker is not None:
            host.crash("process")

    def _cut_and_kill(self, host: Host) -> None:
        """Close the connections and kill the process, so that written records stay unacknowledged and no retry comes first."""
        for other in self._others(host):
            self._simulation.wires.cut_connections(other, host.name)
        self._kill(host)

    def _others(self, host: Host) -> list[str]:  # the names of all other machines that have a connection
        ends = {transport.local[0] for transport in self._simulation.wires.transports.values()}
        return sorted(ends - {host.name})

    def _cut(self, host: Host) -> None:
        for other in self._others(host):
            if self._rng.randrange(2):
                self._simulation.wires.cut_connections(other, host.name)

    def _part(self, host: Host) -> None:  # blocks one direction of traffic with about a third of the other machines
        for other in self._others(host):
            if self._rng.randrange(3) == 0:
                pair = (host.name, other)
                self._simulation.wires.part(*(pair if self._rng.randrange(2) else reversed(pair)))
        self._simulation.later(self._rng.randint(100, 3000), self._simulation.wires.heal)

    def _slow(self, host: Host) -> None:
        host.storage.fsync_delay_ms = self._rng.randint(50, 2000)
        self._simulation.later(self._rng.randint(500, 5000), lambda: setattr(host.storage, "fsync_delay_ms", USUAL_FSYNC_MS))

    def _fill(self, host: Host) -> None:
        """Leave little space on the disk, for a while."""
        host.storage.capacity_bytes = host.storage.used_bytes + self._rng.randrange(5000)
        self._simulation.later(self._rng.randint(500, 5000), lambda: setattr(host.storage, "capacity_bytes", None))

    def mend(self) -> None:
        """End all faults, and let crashed brokers restart quickly from now on."""
        self.over = True
        self._simulation.note("faults", "no more")
        self._simulation.wires.heal()
        for host in self._hosts:
            host.restart_after_ms = 100
            host.storage.fsync_delay_ms = USUAL_FSYNC_MS
            host.storage.capacity_bytes = None
            host.storage.live_on()  # cancels a pending `die_within`
