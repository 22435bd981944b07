"""Writes, reads, searches and deletes the records of one topic."""

from collections import Counter

from differential.family import TIMEOUT_MS, Family, action
from differential.messages import CODECS, SOME_TIME_MS, Values, batch, find, succeeded
from differential.session import LONG_WAIT_MS, Step

TOPIC, PARTITIONS = "~t", (0, 1)
MEGABYTE = 2**20
WEEK_MS = 7 * 24 * 3_600_000  # The default of segment.ms.
CONFIGS = (
    {},
    {},
    {"cleanup.policy": "compact"},
    {"compression.type": "gzip"},
    {"compression.type": "uncompressed"},
    {"message.timestamp.type": "LogAppendTime"},
    {"message.timestamp.before.max.ms": "1000"},
    {"max.message.bytes": "100"},
)


class Records(Family):
    def begin(self) -> None:
        self.ends = Counter[int]()  # the log end offset of each partition
        self.sequences = Counter[int]()  # the producer's next sequence number for each partition
        self.waiting_fetches: list[Step] = []
        self.has_negative_offset = False  # Such a record must not be searched by time (`known.py`).
        # Nor must a log of several segments in which records were deleted.
        self.may_have_rolled = False
        self.has_deleted = False
        self.fetch_session: Values = {"session_epoch": 0}
        self.configs: dict[str, str] = {}
        self.create()
        answer = self.send("InitProducerId", transactional_id=None)
        self.producer = {name: answer[name] for name in ("producer_id", "producer_epoch")}

    def create(self) -> None:
        self.configs = self.pick(*CONFIGS)
        self.create_topic(TOPIC, [1], [1], configs=self.configs)

    def size_limit(self) -> int:
        if self.configs.get("compression.type") == "gzip":  # The sizes of its batches differ (`known.py`).
            return self.pick(MEGABYTE, MEGABYTE, 50)
        return self.pick(MEGABYTE, self.random.randint(50, 300))

    def node(self, partition: int) -> int:
        """Return the broker to ask about a partition."""
        return 1

    def leader_epoch(self) -> int:
        return self.pick(-1, 0)

    def offset(self, partition: int) -> int:
        return self.pick(0, self.ends[partition], self.random.randint(0, self.ends[partition] + 1))

    def note_negative_offset(self) -> None:
        """Call it after each Produce request, in which a mutation may have made a record's offset delta negative."""
        self.has_negative_offset |= min(find(self.sent.values, "offset_delta"), default=0) < 0

    @action(8)
    def produce(self) -> None:
        index, count = self.pick(*PARTITIONS), self.pick(1, 2, 3)
        # A retry repeats an earlier sequence number.
        sequence = max(0, self.sequences[index] - self.pick(0, 0, 0, count))
        producer = self.producer | {"base_sequence": sequence} if self.chance(0.4) else {}
        # A batch that begins a new segment must be stored (`known.py`). With followers, a wait would race with the roll.
        rolls = not producer and self.brokers == 1 and self.chance(0.2)
        later_ms = 2 * WEEK_MS if rolls else self.pick(0, 100, 200)
        written = batch(count, SOME_TIME_MS + later_ms, attributes=self.pick(0, 0, *CODECS), **producer)
        if self.chance(0.2):
            written["records"][0]["headers"] = [{"key": "h", "value": self.pick("v", None)}]
        topics = [self.named(TOPIC) | {"partition_data": [{"index": index, "records": [written]}]}]
        acks = self.pick(0, *[1, -1] * 6)
        answer = self.send("Produce", exact=rolls, node=self.node(index), acks=acks, timeout_ms=TIMEOUT_MS, topic_data=topics)
        self.note_negative_offset()
        self.may_have_rolled |= rolls or "timestamp" in self.sent.change
        if succeeded(answer):
            self.ends[index] = max([self.ends[index], *(offset + count for offset in find(answer, "base_offset"))])
            self.sequences[index] = sequence + count if producer else self.sequences[index]
        if self.waiting_fetches:
            self.resume(self.waiting_fetches.pop())

    def wanted(self, *indexes: int) -> list[Values]:
        partitions = [
            {
                "partition": index,
                "fetch_offset": self.offset(index),
                "current_leader_epoch": self.leader_epoch(),
                "last_fetched_epoch": self.pick(-1, self.leader_epoch()),
                "partition_max_bytes": self.size_limit(),
            }
            for index in indexes
        ]
        return [self.named(TOPIC, "topic") | {"partitions": partitions}]

    @action(6)
    def fetch(self) -> None:
        indexes = self.several(*PARTITIONS)
        wait = {"max_wait_ms": LONG_WAIT_MS, "min_bytes": self.pick(1, 1, 200)} if self.chance(0.15) else {}
        limits = {"max_bytes": self.size_limit(), "isolation_level": self.pick(0, 1)}
        answer = self.send("Fetch", node=self.node(indexes[0]), topics=self.wanted(*indexes), **wait, **limits)
        if answer.get("outcome") == "waits":
            self.waiting_fetches.append(self.sent)

    @action(2)
    def fetch_in_session(self) -> None:
        forgotten = [self.named(TOPIC, "topic") | {"partitions": [1]}] if self.chance(0.3) else []
        topics = self.wanted(0) if forgotten else self.wanted(*self.several(*PARTITIONS))
        versions = self.pick(*[(13, 15, 17, 18)] * 4, (7, 9, 11, 12))
        answer = self.send("Fetch", versions, topics=topics, forgotten_topics_data=forgotten, **self.fetch_session)
        epoch = self.fetch_session["session_epoch"] + 1
        self.fetch_session = {
            "session_id": answer.get("session_id", 0),
            "session_epoch": epoch if answer.get("session_id") else 0,
        }

    @action()
    def replace_topic_in_session(self) -> None:
        """Delete the topic and create it again, while a fetch session has its old id."""
        if self.brokers > 1 or self.chance(0.7):  # Most sequences should keep their records.
            return
        answer = self.send("Fetch", [13], exact=True, topics=self.wanted(*PARTITIONS), session_epoch=0)
        session = {"session_id": answer["session_id"]}
        self.send("DeleteTopics", [5], exact=True, topic_names=[TOPIC], timeout_ms=TIMEOUT_MS)
        self.send("Fetch", [13], exact=True, session_epoch=1, **session)
        self.create_topic(TOPIC, [1], [1], configs=self.configs)
        self.ends.clear()
        self.sequences.clear()
        self.waiting_fetches.clear()
        self.send("Fetch", [13], exact=True, session_epoch=2, topics=self.wanted(0), **session)
        self.send("Fetch", [13], exact=True, session_epoch=-1, **session)

    @action()
    def fetch_as_unknown_follower(self) -> None:
        (topic,) = self.wanted(0)
        topic["partitions"][0] |= {"log_start_offset": 0, "high_watermark": 0, "replica_directory_id": self.topic_id("none")}
        follower = {"replica_id": 9, "replica_state": {"replica_id": 9, "replica_epoch": 5}, "cluster_id": "<cluster_id>"}
        self.send("Fetch", topics=[topic], rack_id="north", **follower)

    @action(3)
    def list_offsets(self) -> None:
        index = self.pick(*PARTITIONS)
        timestamp = self.pick(*range(-6, 1), *(SOME_TIME_MS + later for later in (0, 15, 100, 215, 999)))
        avoids_times = self.has_negative_offset or (self.may_have_rolled and self.has_deleted)
        timestamp = -1 if avoids_times else timestamp
        partition = {"partition_index": index, "timestamp": timestamp, "current_leader_epoch": self.leader_epoch()}
        options = {"replica_id": -1, "isolation_level": self.pick(0, 1), "timeout_ms": TIMEOUT_MS}
        options["keep"] = ["timestamp"] if avoids_times else []
        self.send("ListOffsets", node=self.node(index), topics=[{"name": TOPIC, "partitions": [partition]}], **options)

    @action()
    def find_end_of_epoch(self) -> None:
        index = self.pick(*PARTITIONS)
        partition = {"partition": index, "leader_epoch": self.leader_epoch(), "current_leader_epoch": self.leader_epoch()}
        topics = [{"topic": TOPIC, "partitions": [partition]}]
        self.send("OffsetForLeaderEpoch", node=self.node(index), replica_id=-1, topics=topics)

    @action()
    def delete_records(self) -> None:
        index = self.pick(*PARTITIONS)
        topics = [{"name": TOPIC, "partitions": [{"partition_index": index, "offset": self.offset(index)}]}]
        self.has_deleted = True
        self.send("DeleteRecords", node=self.node(index), topics=topics, timeout_ms=TIMEOUT_MS)

    @action()
    def describe_producers(self) -> None:
        self.send("DescribeProducers", node=self.node(0), topics=[{"name": TOPIC, "partition_indexes": [*PARTITIONS]}])

    def inspect(self) -> None:
        for index in PARTITIONS:
            node, earliest = self.node(index), [{"partition_index": index, "timestamp": -2}]
            answer = self.send("ListOffsets", node=node, replica_id=-1, topics=[{"name": TOPIC, "partitions": earliest}])
            partition = {"partition": index, "fetch_offset": find(answer, "offset")[0], "partition_max_bytes": MEGABYTE}
            self.send("Fetch", [12], node=node, topics=[{"topic": TOPIC, "partitions": [partition]}])
        self.describe_producers()
