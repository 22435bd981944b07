"""Lets two members of a share group (KIP-932) fetch and acknowledge records, and uses the share coordinator directly."""

from collections import defaultdict

from differential.family import Family, action
from differential.messages import Values, find, succeeded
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
        self.members: set[str] = set()
        # The members whose sessions have fetched the partition, and whether any has ever tried.
        self.reading: set[str] = set()
        self.has_fetched = False
        self.has_acquired: set[str] = set()  # The members that have ever acquired records.
        self.highest_start = 0  # of those sent to the share coordinator
        self.has_state = False  # Whether the share coordinator may have one for the group "~direct".
        # A first member that finds no state gets its partitions sooner here, which ends the comparison. So this creates one.
        topics = [{"topic_name": TOPIC, "partitions": [{"start_offset": self.pick(-1, 0, 0, 3)}]}]
        self.send("AlterShareGroupOffsets", group_id=GROUP_ID, topics=topics)
        self.has_equal_epochs = True
        # Kafka unloads a state with the group's last connection, and we with its last session. This one keeps it on both.
        self.send("ShareFetch", group_id=GROUP_ID, member_id="idle")

    @action(5)
    def heartbeat(self) -> None:
        if not self.has_equal_epochs:
            return
        member = self.pick(*MEMBERS)
        epoch = self.epochs[member] and self.pick(-1, self.epochs[member], self.epochs[member])
        names = self.pick(None, None, None, [TOPIC], ["~absent"]) if epoch else [TOPIC]
        request = {"member_epoch": epoch, "subscribed_topic_names": names, "rack_id": self.pick(None, "north")}
        answer = self.send("ShareGroupHeartbeat", group_id=GROUP_ID, member_id=member, **request)
        self.epochs[member] = max(0, answer["member_epoch"]) if succeeded(answer) else 0
        if succeeded(answer) and self.sent.values["group_id"] == GROUP_ID:
            (self.members.add if answer["member_epoch"] > 0 else self.members.discard)(self.sent.values["member_id"])

    def in_session(self, api: str, member: str, kinds: list[int], keep: list[str], **values: object) -> Values:
        """Send the next request of a member's share session, with an acknowledgement if it has acquired records."""
        epoch, batches = self.session_epochs[member], []
        if epoch and self.acquired[member]:
            acquired = self.acquired[member].pop(0)
            types = [self.pick(*kinds) for _ in range(self.pick(1, 1, acquired["last_offset"] - acquired["first_offset"] + 1))]
            batches = [{name: acquired[name] for name in ("first_offset", "last_offset")} | {"acknowledge_types": types}]
            values["is_renew_ack"] = RENEW in types
            if RENEW in types and api == "ShareFetch" and self.chance(0.8):
                values |= dict.fromkeys(("max_wait_ms", "min_bytes", "max_bytes", "max_records"), 0)
        topics = [{"topic_id": self.topic_id(TOPIC), "partitions": [{"acknowledgement_batches": batches}]}]
        epoch = self.pick(*[epoch] * 17, -1, -1, epoch + 1) if epoch else 0
        identity = {"group_id": GROUP_ID, "member_id": member, "share_session_epoch": epoch}
        answer = self.send(api, keep=keep, topics=topics, **identity, **values)
        self.session_epochs[member] = epoch + 1 if answer.get("error_code") == 0 else 0
        for topic in answer.get("responses", ()):
            for partition in topic["partitions"]:
                self.acquired[member] += partition.get("acquired_records", ())
        if self.acquired[member]:
            self.has_acquired.add(member)
        return answer

    @action(6)
    def fetch(self) -> None:
        member, self.has_fetched = self.pick(*MEMBERS), True
        if not self.session_epochs[member]:
            self.reading.discard(member)
        # A partition's state is loaded in the background, so without a wait a session's first fetch may or may not get records.
        wait = 0 if member in self.reading else 100
        limits = {"max_records": self.pick(1, 2, 500), "batch_size": self.pick(1, 500), "share_acquire_mode": self.pick(0, 1)}
        limits["max_bytes"] = self.pick(2**20, self.random.randint(50, 250))  # A batch has 81 bytes.
        forgotten = [{"topic_id": self.topic_id("shared-a"), "partitions": [0]}] if self.chance(0.1) else []
        request = {"max_wait_ms": wait, "min_bytes": 1, "forgotten_topics_data": forgotten, **limits}
        # Kafka acquires while it stores the acknowledgements, so a fetch may or may not get what it releases (ADR 0066).
        keep = ["max_wait_ms", "share_session_epoch", "acknowledge_types"]
        keep += [] if self.session_epochs[member] else ["group_id"]  # Sessions of the empty id would outlast the sequence.
        if member in self.has_acquired and not self.session_epochs[member]:
            keep.append("topics")  # On Kafka, a new session without the partition would not release its records when it ends.
        answer = self.in_session("ShareFetch", member, [ACCEPT, REJECT, RENEW], keep, **request)
        if succeeded(answer) and answer["responses"] and not self.sent.change:
            self.reading.add(member)

    @action(3)
    def acknowledge(self) -> None:
        self.in_session("ShareAcknowledge", self.pick(*MEMBERS), [ACCEPT, RELEASE, RELEASE, RELEASE, REJECT, RENEW], [])

    @action()
    def describe(self) -> None:
        if self.has_equal_epochs:
            self.send("ShareGroupDescribe", group_ids=[GROUP_ID], include_authorized_operations=self.chance())
        topics = self.pick(None, [{"topic_name": TOPIC, "partitions": [0]}])
        self.send("DescribeShareGroupOffsets", groups=[{"group_id": GROUP_ID, "topics": topics}])

    @action(2)
    def change_offsets(self) -> None:
        # Kafka keeps serving a loaded state until the connection closes, as that of a real consumer does when it leaves.
        group = self.pick(GROUP_ID, "~idle") if self.members or not self.has_fetched else "~idle"
        if self.chance():
            topics = [{"topic_name": TOPIC, "partitions": [{"partition_index": 0, "start_offset": self.pick(0, 3)}]}]
            self.send("AlterShareGroupOffsets", keep=["group_id"], group_id=self.pick(*[group] * 9, ""), topics=topics)
            # A reset raises the group's epoch only here.
            self.has_equal_epochs &= self.sent.values["group_id"] != GROUP_ID or bool(self.members)
        elif self.chance(0.7):
            self.send("DeleteShareGroupOffsets", group_id=group, topics=[{"topic_name": TOPIC}])
        else:
            self.send("DeleteGroups", groups_names=[group])
            # A recreated group continues the epochs of the deleted one only here.
            self.has_equal_epochs &= group != GROUP_ID or bool(self.members)

    @action(4)
    def use_coordinator(self) -> None:
        state = {"state_epoch": self.pick(1, 1, 2), "start_offset": self.pick(0, 2)}
        # Only Kafka lets a write undo progress, as with a lower start offset.
        written = {"start_offset": self.pick(-1, self.highest_start, max(2, self.highest_start)), "delivery_complete_count": 1}
        leader = {"leader_epoch": self.pick(0, 0, 1)}
        batch = {"first_offset": 2, "last_offset": 3, "delivery_state": self.pick(0, 2, 4), "delivery_count": 1}
        api, partition = self.pick(
            *[("InitializeShareGroupState", state)] * 2,
            *[("WriteShareGroupState", state | leader | written | {"state_batches": [batch]})] * 2,
            ("ReadShareGroupState", leader),
            ("ReadShareGroupStateSummary", leader),
            ("DeleteShareGroupState", {}),
        )
        topics = [{"topic_id": self.topic_id("shared-a"), "partitions": [partition | {"partition": 1}]}]
        keep = ["start_offset", "delivery_count"] if "Write" in api or self.has_state else []
        self.send(api, keep=keep, group_id="~direct", topics=topics)
        self.has_state |= "Initialize" in api
        self.highest_start = max([self.highest_start, *find(self.sent.values, "start_offset")])

    def inspect(self) -> None:
        if self.has_equal_epochs:
            self.send("ShareGroupDescribe", group_ids=[GROUP_ID])
        self.send("DescribeShareGroupOffsets", [1], groups=[{"group_id": name, "topics": None} for name in (GROUP_ID, "~idle")])
