"""Lets two members join, synchronize and leave a classic group, and commits offsets."""

from dataclasses import dataclass

from differential.brokers import WAITS
from differential.families.offsets import GROUP_ID, Offsets
from differential.family import action
from differential.messages import Values, find, succeeded
from differential.session import LONG_WAIT_MS, Step
from tinykraft_wire.client.consumer_protocol import encode_assignment, encode_subscription
from tinykraft_wire.protocol.errors import ErrorCode

SUBSCRIPTION = encode_subscription(["shared-a"]).decode("latin-1")
ASSIGNMENT = encode_assignment([("shared-a", 0)]).decode("latin-1")


@dataclass
class Member:
    instance_id: str | None
    member_id: str = ""
    generation: int = -1
    waiting: Step | None = None

    @property
    def identity(self) -> Values:
        return {"member_id": self.member_id, "group_instance_id": self.instance_id}


class ClassicGroups(Offsets):
    # A rebalance timeout of zero would expire at some point during the next requests. A repeated protocol or a malformed
    # subscription leaves a group on Kafka that never ends its rebalance, and cannot be deleted.
    keep = ("rebalance_timeout_ms", "protocols[]", "metadata")

    def begin(self) -> None:
        self.members = [Member(self.pick(None, None, f"instance-{index}")) for index in range(2)]

    def member(self) -> Member:
        return self.pick(self.members[0], *self.members)

    def membership(self) -> tuple[str, int, str | None]:
        member = self.member()
        return member.member_id, member.generation, member.instance_id

    def note(self, member: Member, answer: Values) -> None:
        """Remember what a member was told, and look for the answers that others wait for."""
        member.waiting = self.sent if answer == WAITS else None
        self._learn(member, answer)
        for other in self.members:
            if other is not member and other.waiting and (late := self.resume(other.waiting)) != WAITS:
                other.waiting = None
                self._learn(other, late)

    def _learn(self, member: Member, answer: Values) -> None:
        if answer.get("error_code") == ErrorCode.UNKNOWN_MEMBER_ID:
            member.member_id = ""
        elif answer.get("member_id", "").startswith("<member_id"):
            member.member_id, member.generation = answer["member_id"], answer["generation_id"]

    @action(5)
    def join(self) -> None:
        member = self.member()
        names = self.pick(*[["range"]] * 12, *[["sticky", "range"]] * 5, ["range", "sticky"], [])
        protocols = [{"name": name, "metadata": self.pick(*[SUBSCRIPTION] * 9, "")} for name in names]
        request = {"group_id": GROUP_ID, "protocol_type": "consumer", "protocols": protocols, "reason": self.pick(None, "test")}
        request |= {"session_timeout_ms": LONG_WAIT_MS, "rebalance_timeout_ms": LONG_WAIT_MS}
        self.note(member, answer := self.send("JoinGroup", **request, **member.identity))
        if answer.get("error_code") == ErrorCode.MEMBER_ID_REQUIRED:
            self.note(member, answer := self.send("JoinGroup", **request, **member.identity))
        if succeeded(answer) and self.chance(0.7):
            self.sync(member)

    @action(2)
    def sync(self, member: Member | None = None) -> None:
        member = member or self.member()
        assignments = [{"member_id": other.member_id, "assignment": ASSIGNMENT} for other in self.members if other.member_id]
        request = {"group_id": GROUP_ID, "protocol_type": "consumer", "protocol_name": "range", "assignments": assignments}
        self.note(member, self.send("SyncGroup", generation_id=member.generation, **request, **member.identity))

    @action(2)
    def heartbeat(self) -> None:
        member = self.member()
        self.send("Heartbeat", group_id=GROUP_ID, generation_id=member.generation, **member.identity)

    @action()
    def leave(self) -> None:
        # Of several remaining members, Kafka elects a leader by their random ids.
        if len(find(self.send("DescribeGroups", exact=True, groups=[GROUP_ID]), "member_id")) > 2:
            return
        member = self.member()
        leaving = [member.identity | {"reason": self.pick(None, "done")}]
        answer = self.send("LeaveGroup", group_id=GROUP_ID, member_id=member.member_id, members=leaving)
        if succeeded(answer):
            member.member_id = ""
        self.note(member, answer)
