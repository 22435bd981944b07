"""Helpers for fault scripts on a simulated consumer group, or share group (KIP-932: its members lock and accept single records).

They make members leave, refuse to give up partitions ("cling"), or keep records. No member misbehaves or is replaced unless the
script says so. A "place" is the index of one of the group's three members, and a `Hold` is one delivery of a record. `team` runs
the members. `member.belief.owned` is what a member believes it owns, and `member.assigned` what it should own.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from tinykraft.coordinator.runtime import partition_of
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.network.simulated_transport import SimulatedTransport
from tinykraft.storage.port import Buffer
from tinykraft_wire.protocol.types import uuid_to_base64

from simulation.cluster import OFFSETS_PARTITIONS
from simulation.disk_view import PartitionKey
from simulation.groups.consumer_team import SUBSCRIPTIONS, ConsumerTeam
from simulation.groups.deliveries import Hold
from simulation.groups.members import ConsumerMember
from simulation.groups.share_consumer import ShareConsumer
from simulation.groups.share_team import ShareTeam
from simulation.script import Script  # a Script is a generator; `yield` waits like `await`
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.world import PORT, Host

SERVED_WITHIN_MS = 8000  # no script leaves a machine unresponsive, so recovery only has to wait for session timeouts


class ScriptedTeam(ScriptedCluster):
    """The base of scripted runs with a consumer group or a share group."""

    team: ConsumerTeam | ShareTeam

    def _set_up_team(self, team: ConsumerTeam | ShareTeam) -> Script:
        team.is_supervised = False  # members that end are not replaced automatically
        team.pace = team.pace._replace(pause_ms_max=400)  # the producer writes often
        self.under_test.served_within_ms = SERVED_WITHIN_MS
        self._arrange()
        yield from super()._set_up_team(team)

    def _arrange(self) -> None:
        """Fix the choices that other runs leave to the seed."""

    def restart_leader(self, key: PartitionKey) -> None:
        """Kill the leader of a partition, and start it again when another leads."""
        leader = self.leader(key)
        self.kill(leader)
        self.wait_for_new_leader(key, leader)
        leader.start()

    def restart_coordinator(self) -> None:
        self.restart_leader(self.offsets_partition(self.team.group))


class ScriptedConsumerGroup(ScriptedTeam):
    """A scripted run with a consumer group. Its members start with KIP-848 and the same topics; the first is static."""

    team: ConsumerTeam

    def _arrange(self) -> None:
        self.team.classic = 0  # the probability that a new member uses the classic protocol
        self.team.subscriptions = SUBSCRIPTIONS[:1]
        self.team.instance_ids = ["instance-0", None, None]

    def _is_at_work(self) -> bool:  # whether the script may start
        return self.admin_is_done and self._is_settled()

    def _is_settled(self) -> bool:
        return self.team.unsettled() is None and all(member.positions for member in self.team.members)

    def wait_until_settled(self) -> None:
        self.wait_until("every partition has an owner, and every member a partition", self._is_settled)

    def member(self, place: int) -> ConsumerMember:
        member = self.team.members[place]
        assert isinstance(member, ConsumerMember), "the script has made it a classic member"
        return member

    def let_leave(self, place: int) -> None:
        member = self.team.members[place]
        member.leaving = True
        self.wait_until(f"{member.name} has left", lambda: member.left)

    def wait_until_the_others_own_everything(self) -> None:
        beliefs = [member.belief for member in self.team.living]
        self.wait_until("the others own everything", lambda: sum(len(belief.owned) for belief in beliefs) == self.team.partitions)

    def begin_a_hand_over(self) -> ConsumerMember:
        """Replace the last member. Returns the member that clings to the partition which the new member is to get."""
        self.let_leave(2)
        self.wait_until_the_others_own_everything()
        staying = [self.member(0), self.member(1)]
        for member in staying:
            member.clings = True
        self.team.replace(2)
        self.wait_until(
            "a member has to give up a partition", lambda: any(member.belief.owned - member.assigned for member in staying)
        )
        return next(member for member in staying if member.belief.owned - member.assigned)


class ScriptedShareGroup(ScriptedTeam):
    """A scripted run with a share group. The group reads only what is committed."""

    team: ShareTeam

    def _arrange(self) -> None:
        self.team.is_read_committed = self.team.writes_transactions = True
        self.team.versions = (2,)  # the version of the share APIs

    def _is_at_work(self) -> bool:  # the script starts once all members have share sessions, and the same member epoch
        members = self.team.members
        return bool(members) and all(member.sessions for member in members) and len({member.epoch for member in members}) == 1

    def shared_partitions(self) -> list[int]:  # those that are assigned to more than one member
        members = self.team.members
        return [index for index in range(self.team.partitions) if sum(index in member.assigned for member in members) > 1]

    def partition_apart(self) -> int:
        """Return the index of a shared partition whose leader is neither the controller nor a coordinator.

        A restart takes all roles from the leader, and an election then gives it back only the partitions of the group's topic.
        """
        index = self.shared_partitions()[0]
        key = (self.team.topic_id, index)
        preferred = self.leader(key)
        self.restart_leader(key)
        self.wait_until(f"{preferred.name} is in sync", lambda: preferred in self.isr(key))
        self.complete("elected the preferred leaders", self.admin, self.team.elect_preferred(self.team.topic))
        self.wait_until(f"{preferred.name} leads again", lambda: self.leader(key) is preferred)
        return index

    def let_keep(self, index: int | None = None) -> tuple[ShareConsumer, Hold]:
        """Make a member keep a record of a shared partition and renew its lock. Returns the member and the delivery."""
        index = self.shared_partitions()[0] if index is None else index
        member = next(member for member in self.team.members if index in member.assigned)

        def new_holds() -> list[Hold]:  # `written_ms` is None for an offset without a readable record
            return [hold for hold in member.held if hold.index == index and hold.written_ms and hold not in earlier_holds]

        earlier_holds = member.held
        self.wait_until(f"{member.name} has got records", new_holds)
        member.withholds_acks = member.renews = True
        return member, new_holds()[0]

    def wait_for_later_accept(self, hold: Hold) -> None:
        """Run until a later record than this one is accepted, so that the group's state has a hole."""
        fates = self.team.deliveries.fates  # each record's deliveries (`holds`) and confirmed acknowledgements (`promises`)
        self.wait_until(
            "a later record is accepted",
            lambda: any(fate.promises for (index, offset), fate in fates.items() if index == hold.index and offset > hold.offset),
        )

    def wait_for_delivery(self, hold: Hold) -> None:
        holds = self.team.deliveries.fates[hold.index, hold.offset].holds
        self.wait_until("the record is delivered again", lambda: holds[-1] is not hold)

    @contextmanager
    def without_quorum(self, host: Host) -> Iterator[None]:
        """Block a broker's requests to the controllers within the `with` block, and nothing else."""
        tap = self.wires.tap  # the hook that sees every write on the simulated network
        assert tap is not None, "the impostors listen"  # the module `impostors` installs its hook in every cluster

        def cut(transport: SimulatedTransport, parts: Sequence[Buffer]) -> None:
            tap(transport, parts)
            if transport.local[0] == host.name and transport.remote[1] == PORT + 1:  # the controller's port
                transport.cut()

        self.wires.tap = cut
        self._count("controller-cannot-reach-it")
        try:
            yield
        finally:
            self.wires.tap = tap

    def state_partition(self, index: int) -> PartitionKey:
        """Return the internal partition that stores the share state of partition `index`. Its leader is the share coordinator."""
        key = f"{self.team.group}:{uuid_to_base64(self.team.topic_id)}:{index}"
        return self.key_of(SHARE_GROUP_STATE, partition_of(key, OFFSETS_PARTITIONS))
