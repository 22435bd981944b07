"""Makes random replica reassignments and voter changes in a simulated cluster, and crashes nodes that take part in them.

Replicas and voters change independently of each other and of the other faults. After the faults, every controller is made a
voter. Throttles stay in place, so the last reassignments must complete under them. `audit.view` is the committed metadata, `plan`
schedules the other faults, and `budget` limits data loss to what replication must survive. A "move" is a reassignment, and a
cordoned broker gets no new replicas.
"""

from collections.abc import Iterable, Sequence
from uuid import UUID

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.types import ZERO_UUID

from simulation.audit import Audit
from simulation.disk_view import PartitionKey
from simulation.faults import FaultPlan
from simulation.growing.budget import GrowingBudget
from simulation.growing.kinds import Quorum
from simulation.growing.operator import SIDES, Operator
from simulation.growing.voters import Voters, directory_id
from simulation.script import RETRY_MS, Script  # a Script is a generator; `yield` waits like `await`
from simulation.world import Host

MOVES_PAUSE_MS, VOTERS_PAUSE_MS = (20, 500), (50, 1200)
CRASHES = 0.1  # the probability that a node crashes during a change
OPERATIONS_MAX = 30  # the crash comes within this number of disk operations
RESTART_MS = (20, 700)
# Throttles in bytes per second. Ordinary replication counts against a throttle, so each exceeds the write load, or moves stall.
RATES = (60_000, 100_000, 1_000_000)


class _Changes:  # the base of both classes below; `Operator` is the admin client that sends their requests
    def __init__(self, name: str, audit: Audit, budget: GrowingBudget, plan: FaultPlan) -> None:
        self._audit = audit
        self._budget = budget
        self._plan = plan
        self._brokers = [node_id for node_id, host in audit.hosts.items() if host.config.is_broker]
        self._operator = Operator(audit.simulation, name, [audit.hosts[node_id].name for node_id in self._brokers])
        self._rng = self._operator.rng

    def _maybe_crash(self, node_ids: Iterable[int]) -> None:
        """Occasionally make the active controller or one of these nodes crash during the change that follows."""
        host = self._audit.hosts.get(self._rng.choice([self._audit.controller, *node_ids]))
        self._plan.strike_if_aimed()  # triggers a fault that waits for a critical step
        if host is not None and host.ready and not self._plan.over and self._rng.random() < CRASHES:
            self._plan.count("crash-within-a-change", host.name)
            host.restart_after_ms = self._rng.randint(*RESTART_MS)
            # Kill the process, or one time in three cut the power ("torn"), during one of the next disk operations.
            host.die_within(self._rng.randrange(OPERATIONS_MAX), "process" if self._rng.randrange(3) else "torn")


class ReplicaChanges(_Changes):
    """Moves the partitions of all topics, cancels and redirects moves, empties brokers, and sets throttles and cordons."""

    def start(self) -> None:
        self._budget.replicas_min = self._rng.choice((1, 2, 2, 2, 2))
        self._operator.spawn(self._run())

    def _run(self) -> Script:
        changes = (  # a repeated entry is drawn more often
            *[self._move] * 4,
            *[self._cancel_or_redirect] * 3,
            self._move_and_return,
            self._empty_a_broker,
            self._configure,
        )
        while not self._plan.over:
            if keys := list(self._audit.view.partitions):
                yield from self._rng.choice(changes)(self._rng.choice(keys))
            yield self._operator.sleep(*MOVES_PAUSE_MS)
        # After the faults, lift all cordons: a topic with a replica on every broker cannot grow while a broker is cordoned.
        while True:
            for node_id in [node_id for node_id, broker in self._audit.view.brokers.items() if broker.cordoned]:
                yield from self._operator.cordon(self._audit.hosts[node_id], cordoned=False)
            yield self._operator.sleep(*MOVES_PAUSE_MS)

    def _target(self) -> list[int]:  # draws the brokers for a partition's new replicas
        count = self._rng.choice((self._budget.replicas_min, 2, 3, 3, 3, 4))
        return self._rng.sample(self._brokers, min(count, len(self._brokers)))

    def _request(self, key: PartitionKey, target: Sequence[int] | None) -> Script:  # a `target` of None cancels the move
        if (partition := self._audit.view.partitions.get(key)) is not None and not self._plan.over:
            self._maybe_crash([partition.leader, *sorted(set(partition.replicas) ^ set(target or ()))])  # added or removed
            yield from self._operator.move(partition.topic, key[1], target)

    def _move(self, key: PartitionKey) -> Script:
        return self._request(key, self._target())

    def _cancel_or_redirect(self, key: PartitionKey) -> Script:
        if moving := [key for key, partition in self._audit.view.partitions.items() if partition.is_moving]:
            key = self._rng.choice(moving)
        else:
            yield from self._move(key)
        yield from self._request(key, self._rng.choice((None, self._target())))

    def _move_and_return(self, key: PartitionKey) -> Script:
        """Move a partition away and back, so that a broker gets a log again that it has just deleted or is about to delete."""
        replicas = self._audit.view.partitions[key].replicas
        yield from self._move(key)
        yield self._operator.sleep(0, 200)
        yield from self._request(key, replicas)

    def _empty_a_broker(
        self, key: PartitionKey
    ) -> Script:  # moves all replicas off the partition's first broker, and keeps the others
        broker = self._audit.view.partitions[key].replicas[0]
        for other_key, partition in list(self._audit.view.partitions.items()):
            if broker in partition.replicas:
                candidates = [node_id for node_id in dict.fromkeys((*partition.replicas, *self._brokers)) if node_id != broker]
                yield from self._request(other_key, candidates[: len(partition.replicas)])

    def _configure(self, key: PartitionKey) -> Script:  # sets a cordon or a throttle; `key` is unused, but every change takes one
        # Always the same broker is cordoned, so that three are left for new topics.
        if len(self._brokers) > 3 and self._rng.randrange(3) == 0:
            return self._operator.cordon(self._audit.hosts[self._brokers[-1]], cordoned=self._rng.randrange(3) > 0)
        sides = self._rng.choice((SIDES, SIDES[:1], SIDES[1:]))  # throttle leaders, followers, or both
        return self._operator.throttle(self._audit.view.topics.values(), self._rng.choice(RATES), sides)


class VoterChanges(_Changes):
    """Makes a static quorum dynamic, removes voters (most often the leader), and adds controllers that are not voters."""

    def start(self, voters: Voters, quorum: Quorum) -> None:
        self._voters = voters
        self._quorum = quorum
        # The directory ids (a voter's disk) that were removed. With auto-join only these are added; others join by themselves.
        self._removed: set[UUID] = set()
        self._operator.spawn(self._run())

    def _run(self) -> Script:
        controllers = [host for host in self._audit.hosts.values() if host.config.is_controller]
        while True:
            yield self._operator.sleep(*(RETRY_MS if self._plan.over else VOTERS_PAUSE_MS))
            non_voters = [host for host in controllers if not self._voters.has(host)]
            if not self._voters.committed:  # the quorum is still static
                self._maybe_crash(())
                yield from self._operator.upgrade_quorum()
            elif non_voters and (self._plan.over or self._rng.randrange(3)):
                yield from self._add(self._rng.choice(non_voters))
            elif not self._plan.over:
                node_id = self._rng.choice([self._audit.controller, *self._voters.committed])
                if node_id in self._voters.committed and self._budget.allows_removal(node_id):
                    yield from self._remove(node_id)

    def _add(self, host: Host) -> Script:
        node_id, directory = host.config.node_id, directory_id(host)
        if directory == ZERO_UUID or (self._quorum is Quorum.AUTO_JOIN and directory not in self._removed):
            return  # the disk has no id yet, or the node will join by itself
        if node_id in self._voters.committed:  # still a voter with its previous disk
            yield from self._remove(node_id)
        self._maybe_crash([node_id])
        yield from self._operator.add_voter(host)

    def _remove(self, node_id: int) -> Script:
        directory = self._voters.committed[node_id]
        self._maybe_crash(self._voters.committed)
        self._removed.add(directory)
        self._budget.leaving.append(node_id)  # until the removal is confirmed, it may take effect at any time
        if (yield from self._operator.remove_voter(node_id, directory)) is ErrorCode.NONE:
            self._audit.scan()
            self._budget.leaving.remove(node_id)
