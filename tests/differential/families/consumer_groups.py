"""Lets two members take part in a consumer group (KIP-848), and sends the requests of streams groups, which are not served."""

from collections import defaultdict

from differential.families.offsets import GROUP_ID, Offsets
from differential.family import action
from differential.messages import APIS, Values, fields, inner, succeeded
from differential.session import LONG_WAIT_MS

MEMBERS = ("first", "second")


class ConsumerGroups(Offsets):
    def begin(self) -> None:
        self.epochs: dict[str, int] = defaultdict(int)
        self.assigned: dict[str, list[Values]] = defaultdict(list)
        self.instances = {member: self.pick(None, None, f"instance-{member}") for member in MEMBERS}
        self.assignor = self.pick("range", "uniform")  # On Kafka, the history of a hash map decides a tie.
        self.has_left = False  # Whether a member has left or was refused in the last heartbeat.

    def membership(self) -> tuple[str, int, str | None]:
        member = self.pick(*MEMBERS)
        return member, self.epochs[member], self.instances[member]

    def beat(self, member: str, epoch: int, **values: object) -> None:
        identity = {"group_id": GROUP_ID, "member_id": member, "member_epoch": epoch, "instance_id": self.instances[member]}
        # Kafka resolves a valid regular expression in the background, and a short rebalance timeout expires there.
        keep = ["subscribed_topic_regex", "rebalance_timeout_ms"]
        # If a member rejoins with another instance id, Kafka looks for its target under that id, and finds none. A member
        # without an id gets a random one, on which the assignment depends.
        keep += [] if epoch else ["instance_id", "member_id"]
        keep += ["subscribed_topic_names"] if self.has_left and not epoch else []  # It must not be empty (`known.py`).
        answer = self.send("ConsumerGroupHeartbeat", keep=keep, **identity, **values)
        self.epochs[member] = max(0, answer["member_epoch"]) if succeeded(answer) else self.pick(0, self.epochs[member])
        self.has_left = not (succeeded(answer) and self.epochs[member])
        if answer.get("assignment"):
            self.assigned[member] = answer["assignment"]["topic_partitions"]

    @action(9)
    def heartbeat(self) -> None:
        member = self.pick(*MEMBERS)
        # With several topics, the assignment would depend on their random ids.
        subscription = {"subscribed_topic_names": [self.pick("shared-a", "shared-a", "shared-a", "shared-b")]}
        if self.epochs[member]:
            changed = self.pick({}, {}, {}, {}, subscription, {"subscribed_topic_regex": self.pick("(", "(?P<n>a)|(?P<n>b)", "")})
            self.beat(member, self.epochs[member], topic_partitions=self.pick(None, *[self.assigned[member]] * 3), **changed)
        else:
            if self.has_left:  # The only partition of shared-b might then be free for either member (`known.py`).
                subscription = {"subscribed_topic_names": ["shared-a"]}
            options = {"server_assignor": self.pick(None, self.assignor, self.assignor), "rack_id": self.pick(None, "north")}
            timeout = self.pick(-1, *[LONG_WAIT_MS] * 20)
            self.beat(member, 0, rebalance_timeout_ms=timeout, topic_partitions=[], **subscription, **options)

    @action()
    def leave(self) -> None:
        member = self.pick(*MEMBERS)
        self.beat(member, self.pick(-1, -2) if self.instances[member] else -1)

    @action(2)
    def describe(self) -> None:
        self.send("ConsumerGroupDescribe", group_ids=[GROUP_ID], include_authorized_operations=self.chance())

    @action()
    def use_streams_group(self) -> None:
        api = self.pick("StreamsGroupHeartbeat", "StreamsGroupDescribe")
        self.send(api, **filled(APIS[api].request))

    def inspect(self) -> None:
        super().inspect()
        self.send("ConsumerGroupDescribe", group_ids=[GROUP_ID])


def filled(cls: type) -> Values:
    """Return a request with something in every field, for an API that is refused whatever it says."""
    values = {}
    for field in fields(cls, 0):
        kind = inner(field)
        value = {"string": "~s", "boolean": True}.get(kind, 1) if isinstance(kind, str) else filled(kind)
        values[field.name] = [value] if field.kind == "array" else value
    return values
