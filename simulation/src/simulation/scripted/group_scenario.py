"""The steps of scripts with a consumer group or a share group: members that cling, keep records, and are replaced.

No member misbehaves or gets a successor unless the script says so.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from tinykraft.coordinator.runtime import partition_of
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.network.simulated_transport import SimulatedTransport
from tinykraft.storage.port import Buffer
from tinykraft_wire.protocol.types import uuid_to_base64

from simulation.cluster import OFFSETS_PARTITIONS
from simulation.disk_view import Key
from simulation.groups.consumer_team import SUBSCRIPTIONS, ConsumerTeam
from simulation.groups.deliveries import Hold
from simulation.groups.members import ConsumerMember
from simulation.groups.share_consumer import ShareConsumer
from simulation.groups.share_team import ShareTeam
from simulation.script import Script
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.world import PORT, Host

# No script leaves a machine silent, so only sessions have to end.
SERVED_WITHIN_MS = 8000


class ScriptedTeam(ScriptedCluster):
    """What both kinds have in common."""

    team: ConsumerTeam | ShareTeam

    def _set_up_team(self, team: ConsumerTeam | ShareTeam) -> Script:
        team.is_supervised, team.pace = False, team.pace._replace(pause_ms_max=400)
        self.under_test.served_within_ms = SERVED_WITHIN_MS
        self._arrange()
        yield from super()._set_up_team(team)

    def _arrange(self) -> None:
        """Settle what other runs leave to the seed."""

    def restart_leader(self, key: Key) -> None:
        """Kill the leader of a partition, and start it again when another leads."""
        leader = self.leader(key)
        self.kill(leader)
        self.wait_for_new_leader(key, leader)
        leader.start()

    def restart_coordinator(self) -> None:
        self.restart_leader(self.offsets_partition(self.team.group))


class ScriptedConsumerGroup(ScriptedTeam):
    """A scripted run with a consumer group.

    Its members begin with the consumer protocol and the same topics; the first one is static.
    """

    team: ConsumerTeam

    def _arrange(self) -> None:
        self.team.classic, self.team.subscriptions, self.team.instance_ids = 0, SUBSCRIPTIONS[:1], ["instance-0", None, None]

    def _is_at_work(self) -> bool:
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
        self.wait_until("the others own everything", lambda: sum(len(one.owned) for one in beliefs) == self.team.partitions)

    def begin_a_hand_over(self) -> ConsumerMember:
        """The last member leaves, and its successor waits for a partition; returns the member that clings to that."""
        self.let_leave(2)
        self.wait_until_the_others_own_everything()
        staying = [self.member(0), self.member(1)]
        for member in staying:
            member.clings = True
        self.team.replace(2)
        self.wait_until("a member has to give up a partition", lambda: any(one.belief.owned - one.assigned for one in staying))
        return next(one for one in staying if one.belief.owned - one.assigned)


class ScriptedShareGroup(ScriptedTeam):
    """A scripted run with a share group. The group reads only what is committed."""

    team: ShareTeam

    def _arrange(self) -> None:
        self.team.is_read_committed = self.team.writes_transactions = True
        self.team.versions = (2,)

    def _is_at_work(self) -> bool:
        members = self.team.members
        return bool(members) and all(one.sessions for one in members) and len({one.epoch for one in members}) == 1

    def shared_partitions(self) -> list[int]:
        members = self.team.members
        return [index for index in range(self.team.partitions) if sum(index in one.assigned for one in members) > 1]

    def partition_apart(self) -> int:
        """A shared partition whose leader has just restarted, so that it is neither the controller nor a coordinator."""
        index = self.shared_partitions()[0]
        key = (self.team.topic_id, index)
        preferred = self.leader(key)
        self.restart_leader(key)
        self.wait_until(f"{preferred.name} is in sync", lambda: preferred in self.isr(key))
        self.complete("elected the preferred leaders", self.admin, self.team.elect_preferred(self.team.topic))
        self.wait_until(f"{preferred.name} leads again", lambda: self.leader(key) is preferred)
        return index

    def let_keep(self, index: int | None = None) -> tuple[ShareConsumer, Hold]:
        """A member keeps a record of a partition that it shares with another, and renews its lock; returns both."""
        index = self.shared_partitions()[0] if index is None else index
        member = next(one for one in self.team.members if index in one.assigned)

        def kept() -> list[Hold]:
            return [hold for hold in member.held if hold.index == index and hold.written_ms and hold not in before]

        before = member.held
        self.wait_until(f"{member.name} has got records", kept)
        member.keeps = member.renews = True
        return member, kept()[0]

    def wait_for_later_accept(self, hold: Hold) -> None:
        """Run until a record behind this one is accepted, so that the group's state has a hole."""
        fates = self.team.deliveries.fates
        self.wait_until(
            "a later record is accepted",
            lambda: any(fate.promises for (index, offset), fate in fates.items() if index == hold.index and offset > hold.offset),
        )

    def wait_for_delivery(self, hold: Hold) -> None:
        holds = self.team.deliveries.fates[hold.index, hold.offset].holds
        self.wait_until("the record is delivered again", lambda: holds[-1] is not hold)

    @contextmanager
    def without_quorum(self, host: Host) -> Iterator[None]:
        """A broker reaches no controller meanwhile, and everything else."""
        tap = self.wires.tap
        assert tap is not None, "the impostors listen"

        def cut(transport: SimulatedTransport, parts: Sequence[Buffer]) -> None:
            tap(transport, parts)
            if transport.local[0] == host.name and transport.remote[1] == PORT + 1:
                transport.cut()

        self.wires.tap = cut
        self._count("controller-cannot-reach-it")
        try:
            yield
        finally:
            self.wires.tap = tap

    def state_partition(self, index: int) -> Key:
        """The partition whose leader is the share coordinator of a partition."""
        key = f"{self.team.group}:{uuid_to_base64(self.team.topic_id)}:{index}"
        return self.key_of(SHARE_GROUP_STATE, partition_of(key, OFFSETS_PARTITIONS))
