"""Injects random faults into a simulated cluster: into one broker, into several at once, and in dangerous sequences.

In the names of faults, "tear" is a power cut that loses unsynced writes, "within" means during a disk operation, "cut" closes
connections, "part" is a network partition, and "wipe" replaces a disk with an empty one. To "strike" is to inject a fault,
to "mend" to end it. `wires` is the simulated network, `audit` knows the committed metadata, and `over` is set after the faults.

A power cut that would leave a partition without an intact replica (see `budget`) only kills the process, unless the plan is
`beyond_budget`. Packets are not lost or duplicated, because TCP hides that except for the delay. An application only sees
connections that close with requests or responses in flight, so that a client repeats requests that were already served.
"""

from collections.abc import Callable, Sequence

from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.storage.simulated import CrashMode

from simulation import disk_faults
from simulation.audit import Audit, is_clean
from simulation.faults import OPERATIONS_MAX, USUAL_FSYNC_MS, FaultPlan
from simulation.impostors import Impostors
from simulation.network_faults import NetworkFaults
from simulation.world import PORT, Host, Simulation

# Faults of one broker.
DEATHS = ("kill", "cut-kill", "kill-within", "kill-within", "kill-long")  # A repeated name is drawn twice as often.
POWER_CUTS = ("tear", "tear-within", "stop-tear")
POWER_CUTS_TOGETHER = ("tear-two", "tear-all")
RESTARTS = ("stop", "roll")
NETWORK = ("cut", "isolate", "isolate-one-way", "isolate-all", "part", "lag")
DISKS = ("slow-fsync", "disk-full")
PAUSES = ("pause-short", "pause-long")
# Faults of several brokers: at once (TOGETHER), or in a dangerous sequence (ORDERS).
TOGETHER = ("kill-two", "kill-all", "pause-two")
ORDERS = (
    "back-while-fenced",
    "controller-cannot-reach-it",
    "controller-dies",
    "controller-pauses",
    "controller-dies-while-fencing",
    "last-of-the-ISR",
    "followers-lag",
    "leader-dies-while-one-lags",
    "ISR-grows-unheard",
)
WIPES = ("wipe", "wipe-while-one-lags")
QUORUM_CUTS = ("quorum-cut", "quorum-cut-while-one-is-away")
RESTART_MS = (20, 2500)  # Pairs like this are the bounds of a random duration.
PAUSE_MS = (800, 4500)
LONG_AWAY_MS = 7000
# The downtime for replacing a disk. It is long enough for a leader of the quorum to notice that it has lost its majority.
REPLACEMENT_MS = (2000, 4000)
# The longest cut from the quorum: long enough for a replica with stale metadata to compact transaction markers away.
CUT_OFF_MS = 16_000


class ClusterFaultPlan(FaultPlan):
    """Extends the single broker's `FaultPlan` with the faults of a cluster."""

    def __init__(
        self, simulation: Simulation, audit: Audit, faults: Sequence[str], until_ms: int, *, beyond_budget: bool = False
    ) -> None:
        super().__init__(simulation, list(audit.hosts.values()), faults, until_ms)
        self._audit = audit
        self.pause_ms = PAUSE_MS
        self._usual_delay_ms = simulation.wires.delay_ms_max
        self._network_faults = NetworkFaults(simulation, self._rng)
        self.impostors = Impostors(simulation, audit, self._rng)
        simulation.may_tear = lambda host: beyond_budget or self._may_tear(host)

    def _may_tear(self, host: Host) -> bool:
        # The budget depends on the committed metadata, which may have changed since the last scan. So scan again first.
        self._audit.scan()
        return is_clean(host) or self._audit.budget.allows(host, "torn")

    def _strikes(self) -> dict[str, Callable[[Host], None]]:
        others = super()._strikes() | self._network_faults.strikes() | self.impostors.strikes()
        return others | {
            "kill": self._die,
            "cut-kill": self._cut_and_kill,
            "kill-within": lambda host: self._die_within(host, "process"),
            "kill-long": lambda host: self._die(host, LONG_AWAY_MS),
            "tear": lambda host: self._die(host, mode="torn"),
            "tear-within": lambda host: self._die_within(host, "torn"),
            "roll": lambda host: self._roll(),
            "isolate": lambda host: self._isolate(host, both=True),
            "isolate-one-way": lambda host: self._isolate(host, both=False),
            "lag": lambda host: self._lag(),
            "pause-short": lambda host: self._pause(host, self._rng.randint(50, 1500)),
            "pause-long": lambda host: self._pause(host, self._rng.randint(3000, 6000)),
            "kill-two": lambda host: self._kill_some(2),
            "kill-all": lambda host: self._kill_some(len(self._hosts)),
            "tear-two": lambda host: self._kill_some(2, "torn"),
            "tear-all": lambda host: self._kill_some(len(self._hosts), "torn"),
            "isolate-all": lambda host: self._isolate_all(),
            "pause-two": self._pause_two,
            "back-while-fenced": lambda host: self._die(host, self._rng.randint(0, 450)),  # It restarts almost at once.
            "controller-cannot-reach-it": self._hide_from_controller,
            "controller-dies": lambda host: self._die(self._controller()),
            "controller-pauses": lambda host: self._pause(self._controller(), self._rng.randint(500, 5000)),
            "controller-dies-while-fencing": self._die_while_fencing,
            "last-of-the-ISR": self._last_of_the_isr,
            "followers-lag": lambda host: self._followers_lag(),
            "leader-dies-while-one-lags": self._die_while_one_lags,
            "ISR-grows-unheard": lambda host: self._grow_unheard(),
            "wipe": self._wipe,
            "wipe-while-one-lags": self._wipe_while_one_lags,
            "quorum-cut": lambda host: self._cut_off_from_quorum(host, self._rng.randint(500, CUT_OFF_MS)),
            "quorum-cut-while-one-is-away": lambda host: self._cut_off_while_one_is_away(),
            **disk_faults.strikes(self._simulation, self._rng),
        }

    # Choosing hosts.

    def _controller(self) -> Host:
        """The host of the active controller, by the committed metadata."""
        return self._audit.hosts.get(self._audit.controller) or self._rng.choice(self._hosts)

    def _other_brokers(self, *hosts: Host) -> list[Host]:  # Unlike the inherited `_others`, this leaves out clients.
        return [host for host in self._hosts if host not in hosts]

    # Crashes.

    def _die(self, host: Host, away_ms: int | None = None, mode: CrashMode = "process") -> None:
        """Kill a broker now, if it runs. The power fails only if the budget allows it (`Simulation.may_tear`)."""
        self._audit.scan()
        if self.over or host.broker is None:
            return
        if away_ms is not None:
            host.restart_after_ms = away_ms
        host.crash(mode)

    def _kill(self, host: Host) -> None:
        self._die(host)

    def _die_within(self, host: Host, mode: CrashMode) -> None:
        host.die_within(self._rng.randrange(OPERATIONS_MAX), mode)

    def _kill_some(self, count: int, mode: CrashMode = "process") -> None:
        """Kill `count` brokers at once or in quick succession, each with its own restart time."""
        for host in self._rng.sample(self._hosts, count):
            away_ms = self._rng.randint(*RESTART_MS)
            self._simulation.later(self._rng.choice((0, 0, 30, 300)), lambda host=host, away=away_ms: self._die(host, away, mode))  # type: ignore[misc]

    def _die_while_fencing(self, host: Host) -> None:
        """Kill a broker, and the controller while it fences that broker."""
        controller = self._controller()
        self._die(self._rng.choice(self._other_brokers(controller)), 4000)
        self._simulation.later(self._rng.randint(0, 400), lambda: self._die(controller, self._rng.randint(*RESTART_MS)))

    # Lost disks.

    def _wipe(self, host: Host) -> None:
        """Kill a broker, and replace its disk if the budget allows it."""
        if self.over or host.broker is None:
            return
        self._die(host, self._rng.randint(*REPLACEMENT_MS))
        if self._audit.budget.allows_wipe(host):
            self._audit.replace_disk(host)

    def _wipe_while_one_lags(self, host: Host) -> None:
        """Kill a minority, so that it misses metadata. Then wipe `host`, and keep the up-to-date brokers down for longest."""
        others = self._rng.sample(self._other_brokers(host), len(self._hosts) - 1)
        lagging_hosts, current_hosts = others[: len(others) // 2], others[len(others) // 2 :]
        for other in lagging_hosts:
            self._die(other, 3000)

        def strike() -> None:
            self._wipe(host)
            for other in current_hosts:
                self._die(other, LONG_AWAY_MS)

        self._simulation.later(self._rng.randint(1000, 2900), strike)

    # Clean stops.

    def _roll(self) -> None:
        """Restart all brokers one after the other."""
        at_ms = 0
        for host in self._hosts:
            self._simulation.later(at_ms, lambda host=host: self._stop(host, 100))  # type: ignore[misc]
            at_ms += self._rng.randint(500, 2500)

    def _stop(self, host: Host, away_ms: int) -> None:
        if not self.over:
            host.restart_after_ms = away_ms
            host.stop()

    def _last_of_the_isr(self, host: Host) -> None:
        """Stop two brokers cleanly, moving them from the ISR to the ELR (eligible leaders); kill the third before they rejoin."""
        last, *others = self._rng.sample(self._hosts, 3)
        for other in others:
            self._stop(other, self._rng.randint(1500, 2500))
        self._simulation.later(self._rng.randint(1200, 2800), lambda: self._die(last, 3000))

    # The network.

    def _part_for(self, pairs: Sequence[tuple[str, str]], duration_ms: int) -> None:
        """Block the traffic from each source host to its target host for this long."""
        wires = self._simulation.wires
        for source, target in pairs:
            wires.part(source, target)
            self._simulation.later(duration_ms, lambda source=source, target=target: wires.mend(source, target))  # type: ignore[misc]

    def _isolate(self, host: Host, *, both: bool) -> None:
        """Cut a host off from the other brokers, or also from clients; in both directions, or in one."""
        others = self._others(host) if self._rng.randrange(2) else [peer.name for peer in self._other_brokers(host)]
        outward = [(host.name, other) for other in others]
        inward = [(other, host.name) for other in others]
        pairs = outward + inward if both else self._rng.choice((outward, inward))
        self._part_for(pairs, self._rng.randint(500, 6000))

    def _isolate_all(self) -> None:
        """Cut all brokers off from each other; each of them finds the others silent."""
        pairs = [(host.name, other.name) for host in self._hosts for other in self._other_brokers(host)]
        self._part_for(pairs, self._rng.randint(500, 6000))

    def _part(self, host: Host) -> None:
        """Cut some of a host's routes."""
        routes = [(host.name, other) for other in self._others(host)] + [(other, host.name) for other in self._others(host)]
        self._part_for([route for route in routes if self._rng.randrange(3) == 0], self._rng.randint(200, 4000))

    def _hide_from_controller(self, host: Host) -> None:
        """Cut only the route from the controller to a broker, or from the broker to the controller, or both."""
        controller = self._controller()
        broker = self._rng.choice(self._other_brokers(controller))
        routes = [(broker.name, controller.name), (controller.name, broker.name)]
        self._part_for(self._rng.choice((routes, routes[:1], routes[1:])), self._rng.randint(1000, 6000))

    def _cut_off_from_quorum(self, host: Host, duration_ms: int) -> None:
        """Block a host's quorum traffic, so that its metadata goes stale while replication and clients continue."""
        wires = self._simulation.wires
        wires.cut_off(host.name, PORT + 1)  # The controller listener's port.
        self._simulation.later(duration_ms, lambda: wires.let_in(host.name, PORT + 1))

    def _cut_off_while_one_is_away(self) -> None:
        """Cut a follower of an offsets partition off from the quorum, kill another follower, and later kill the leader."""
        partitions = [
            state for state in self._audit.view.partitions.values() if state.topic == CONSUMER_OFFSETS and state.leader >= 0
        ]
        if not partitions:
            return
        partition, hosts = self._rng.choice(partitions), self._audit.hosts
        leader = hosts[partition.leader]
        stale_follower, *_, dead_follower = (hosts[node_id] for node_id in partition.replicas if node_id != partition.leader)
        self._cut_off_from_quorum(stale_follower, CUT_OFF_MS)  # So this follower does not learn that the other one has died.
        self._die(dead_follower, CUT_OFF_MS + 3000)
        self._simulation.later(CUT_OFF_MS + 2000, lambda: self._die(leader, self._rng.randint(*RESTART_MS)))

    def _followers_lag(self) -> None:
        """Cut followers off from a leader that clients still reach: ISRs shrink while it appends."""
        leader = self._rng.choice(self._hosts)
        routes = [(other.name, leader.name) for other in self._other_brokers(leader)]
        cut_routes = routes if self._rng.randrange(2) else routes[:1]
        self._part_for([*cut_routes, *((target, source) for source, target in cut_routes)], self._rng.randint(1500, 3500))

    def _die_while_one_lags(self, host: Host) -> None:
        """Cut one follower off until it has left ISRs, then kill the leader: the other follower has all committed records."""
        lagging = self._rng.choice(self._other_brokers(host))
        self._part_for([(host.name, lagging.name), (lagging.name, host.name)], 4000)
        self._simulation.later(self._rng.randint(2500, 3900), lambda: self._die(host, self._rng.randint(*RESTART_MS)))

    def _grow_unheard(self) -> None:
        """Restart a follower on a slow network, so that leaders learn late of its return to ISRs, and cut it off repeatedly."""
        leader, follower = self._rng.sample(self._hosts, 2)
        self._die(follower, 100)
        wires, usual = self._simulation.wires, self._usual_delay_ms
        wires.delay_ms_max = 200
        self._simulation.later(4500, lambda: setattr(wires, "delay_ms_max", usual))
        for at_ms in (800, 1600, 2400, 3200):
            routes = [(leader.name, follower.name)]
            self._simulation.later(at_ms + self._rng.randint(0, 200), lambda routes=routes: self._part_for(routes, 600))  # type: ignore[misc]

    def _lag(self) -> None:
        """Slow the whole network down for a while."""
        wires, usual = self._simulation.wires, self._usual_delay_ms
        wires.delay_ms_max = self._rng.randint(50, 300)
        self._simulation.later(self._rng.randint(500, 3000), lambda: setattr(wires, "delay_ms_max", usual))

    # Pauses.

    def _pause(self, host: Host, duration_ms: int) -> None:
        if self.over or host.broker is None:
            return
        incarnation = host.incarnations  # Counts its starts. If it restarts meanwhile, the new process is not resumed.
        host.pause()
        self._simulation.later(
            duration_ms, lambda: host.resume() if host.incarnations == incarnation and host.broker is not None else None
        )

    def _pause_two(self, host: Host) -> None:
        for victim in self._rng.sample(self._hosts, 2):
            self._pause(victim, self._rng.randint(500, 4000))

    def mend(self) -> None:
        super().mend()
        self._network_faults.mend()
        self.impostors.mend()
        self._simulation.wires.delay_ms_max = self._usual_delay_ms
        for host in self._hosts:
            host.storage.fsync_delay_ms = USUAL_FSYNC_MS
            disk_faults.mend(host)
            if host.broker is not None:
                host.resume()
