"""The actions on committed offsets and whole groups, which the families of classic and of consumer groups share."""

from differential.family import Family, action
from differential.messages import Values
from differential.target import GROUP, SHARED_TOPICS

GROUP_ID = "~g"
TOO_LONG = "m" * 4097


class Offsets(Family):
    def membership(self) -> tuple[str, int, str | None]:
        """Return the member id, the generation or epoch, and the instance id of some member."""
        raise NotImplementedError

    def topic(self) -> str:
        return self.pick(*SHARED_TOPICS)

    @action(3)
    def commit(self) -> None:
        member, epoch, instance = self.membership() if self.chance(0.7) else ("", -1, None)
        partition = {"partition_index": self.pick(0, 0, 1), "committed_offset": self.pick(0, 3, 99)}
        partition |= {"committed_leader_epoch": self.pick(-1, 0), "committed_metadata": self.pick("", "note", TOO_LONG)}
        sender = {"member_id": member, "generation_id_or_member_epoch": epoch, "group_instance_id": instance}
        topics, is_refused = [self.named(self.topic()) | {"partitions": [partition]}], partition["committed_metadata"] == TOO_LONG
        # If a commit creates a group and stores nothing, Kafka shows that group only after the next write of any other group.
        if is_refused and epoch < 0:
            topics.append(self.named("shared-a") | {"partitions": [{"partition_index": 1}]})
        self.send("OffsetCommit", exact=is_refused, group_id=GROUP_ID, topics=topics, **sender)

    @action(2)
    def fetch_offsets(self) -> None:
        name, (member, epoch, _) = self.topic(), self.membership()
        sender: Values = self.pick({}, {"member_id": member, "member_epoch": epoch})
        topics = self.pick(None, [{"name": name, "partition_indexes": [0, 1]}])
        group = {"group_id": GROUP_ID, "topics": topics and [topics[0] | self.named(name)], **sender}
        self.send("OffsetFetch", group_id=GROUP_ID, topics=topics, groups=[group], require_stable=self.chance())

    @action()
    def delete_offsets(self) -> None:
        partitions = [{"partition_index": self.pick(0, 1)}]
        self.send("OffsetDelete", group_id=GROUP_ID, topics=[{"name": self.topic(), "partitions": partitions}])

    @action()
    def describe_groups(self) -> None:
        self.send("DescribeGroups", groups=[GROUP_ID], include_authorized_operations=self.chance())

    @action()
    def list_groups(self) -> None:
        states = self.pick([], self.several("Stable", "empty", "PreparingRebalance", "CompletingRebalance", "Reconciling"))
        self.send("ListGroups", states_filter=states, types_filter=self.pick([], self.several("classic", "Consumer", "share")))

    @action()
    def delete_groups(self) -> None:
        self.send("DeleteGroups", groups_names=[GROUP_ID])

    @action()
    def find_coordinator(self) -> None:
        self.send("FindCoordinator", key=GROUP_ID, coordinator_keys=[GROUP_ID], key_type=self.pick(GROUP, GROUP, 1, 2))

    def inspect(self) -> None:
        self.send("DescribeGroups", [6], groups=[GROUP_ID])
        self.send("OffsetFetch", [9], groups=[{"group_id": GROUP_ID, "topics": None}])
