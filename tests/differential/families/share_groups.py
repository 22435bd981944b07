"""Lets two members of a share group (KIP-932) fetch and acknowledge records, and uses the share coordinator directly."""

from collections import defaultdict

from differential.family import Family, action
from differential.messages import Values, succeeded
from differential.target import GROUP_CONFIG

GROUP_ID, TOPIC = "~g", "shared-b"
MEMBERS = ("first", "second")
ACCEPT, RELEASE, REJECT, RENEW = 1, 2, 3, 4


class ShareGroups(Family):
    def begin(self) -> None:
        self.epochs: dict[str, int] = defaultdict(int)
        self.session_epochs: dict[str, int] = defaultdict(int)
        self.acquired: dict[str, list[Values]] = defaultdict(list)
        configs = [{"name": "share.auto.offset.reset", "value": self.pick("earliest", "earliest", "earliest", "latest")}]
        group = {"resource_type": GROUP_CONFIG, "resource_name": GROUP_ID, "configs": configs}
        self.send("IncrementalAlterConfigs", resources=[group])
        # Group epochs grow differently here, which ends a comparison. Fetching needs no membership, so most sequences have none.
        self.has_members = self.chance(0.3)
        if self.has_members:
            self.heartbeat()
        else:
            self.send("AlterShareGroupOffsets", group_id=GROUP_ID, topics=[{"topic_name": TOPIC, "partitions": [{}]}])

    @action(4)
    def heartbeat(self) -> None:
        if not self.has_members:
            return
        member = self.pick(*MEMBERS)
        epoch = self.epochs[member] and self.pick(-1, self.epochs[member], self.epochs[member])
        request = {"subscribed_topic_names": None if epoch else [TOPIC], "rack_id": self.pick(None, "north")}
        answer = self.send("ShareGroupHeartbeat", group_id=GROUP_ID, member_id=member, member_epoch=epoch, **request)
        self.epochs[member] = max(0, answer["member_epoch"]) if succeeded(answer) else 0

    def in_session(self, api: str, member: str, **values: object) -> None:
        """Send the next request of a member's share session, with an acknowledgement if it has acquired records."""
        epoch, batches = self.session_epochs[member], []
        if epoch and self.acquired[member]:
            acquired = self.acquired[member].pop(0)
            types = [self.pick(ACCEPT, RELEASE, RELEASE, REJECT, RENEW)]
            batches = [{name: acquired[name] for name in ("first_offset", "last_offset")} | {"acknowledge_types": types}]
            values["is_renew_ack"] = types == [RENEW]
        topics = [{"topic_id": self.topic_id(TOPIC), "partitions": [{"acknowledgement_batches": batches}]}]
        epoch = -1 if epoch and self.chance(0.1) else epoch
        identity = {"group_id": GROUP_ID, "member_id": member, "share_session_epoch": epoch}
        answer = self.send(api, keep=["max_wait_ms"], topics=topics, **identity, **values)
        self.session_epochs[member] = epoch + 1 if answer.get("error_code") == 0 else 0
        for topic in answer.get("responses", ()):
            for partition in topic["partitions"]:
                self.acquired[member] += partition.get("acquired_records", ())

    @action(5)
    def fetch(self) -> None:
        member = self.pick(*MEMBERS)
        # Kafka loads a partition's state in the background, so without a wait a first fetch may or may not get records.
        wait = 0 if self.session_epochs[member] else 100
        limits = {"max_records": self.pick(1, 2, 500), "batch_size": self.pick(1, 500), "share_acquire_mode": self.pick(0, 1)}
        forgotten = [{"topic_id": self.topic_id("shared-a"), "partitions": [0]}] if self.chance(0.1) else []
        self.in_session("ShareFetch", member, max_wait_ms=wait, min_bytes=1, forgotten_topics_data=forgotten, **limits)

    @action(3)
    def acknowledge(self) -> None:
        self.in_session("ShareAcknowledge", self.pick(*MEMBERS))

    @action()
    def describe(self) -> None:
        self.send("ShareGroupDescribe", group_ids=[GROUP_ID], include_authorized_operations=self.chance())
        topics = self.pick(None, [{"topic_name": TOPIC, "partitions": [0]}])
        self.send("DescribeShareGroupOffsets", groups=[{"group_id": GROUP_ID, "topics": topics}])

    @action(2)
    def change_offsets(self) -> None:
        group, partitions = self.pick(GROUP_ID, "~idle"), [{"partition_index": 0, "start_offset": self.pick(0, 3)}]
        if self.chance():
            self.send("AlterShareGroupOffsets", group_id=group, topics=[{"topic_name": TOPIC, "partitions": partitions}])
        elif self.chance(0.7):
            self.send("DeleteShareGroupOffsets", group_id=group, topics=[{"topic_name": TOPIC}])
        else:
            self.send("DeleteGroups", groups_names=[group])

    @action(4)
    def use_coordinator(self) -> None:
        state = {"state_epoch": self.pick(1, 1, 2), "start_offset": self.pick(0, 2)}
        leader = {"leader_epoch": self.pick(0, 0, 1)}
        batch = {"first_offset": 2, "last_offset": 3, "delivery_state": self.pick(0, 2, 4), "delivery_count": 1}
        api, partition = self.pick(
            *[("InitializeShareGroupState", state)] * 2,
            *[("WriteShareGroupState", state | leader | {"state_batches": [batch], "delivery_complete_count": 1})] * 2,
            ("ReadShareGroupState", leader),
            ("ReadShareGroupStateSummary", leader),
            ("DeleteShareGroupState", {}),
        )
        topics = [{"topic_id": self.topic_id("shared-a"), "partitions": [partition | {"partition": 1}]}]
        self.send(api, group_id="~direct", topics=topics)

    def inspect(self) -> None:
        self.send("ShareGroupDescribe", group_ids=[GROUP_ID])
        self.send("DescribeShareGroupOffsets", [1], groups=[{"group_id": name, "topics": None} for name in (GROUP_ID, "~idle")])
