"""Writes records and offsets in transactions, in the first protocol or in the second (KIP-890), and ends or fences them."""

from collections import Counter
from typing import Any

from differential.family import TIMEOUT_MS, Family, action
from differential.messages import TRANSACTIONAL, Values, batch, succeeded
from differential.session import LONG_WAIT_MS

TOPIC, GROUP_ID, TRANSACTIONAL_ID = "~t", "~g", "~x"
PARTITIONS = (0, 1)
PATTERNS = ("~.*", "(", r"~\p{Latin}+", r"~\p{Greek}", "(?P<n>~x)|(?P<n>b)")
# The versions of each API in the first protocol, and in the second.
VERSIONS = {"Produce": (range(3, 12), (12, 13)), "EndTxn": (range(5), (5,)), "TxnOffsetCommit": (range(5), (5,))}


class Transactions(Family):
    def begin(self) -> None:
        self.is_second_protocol = self.chance()
        self.producer: Values = {"producer_id": -1, "producer_epoch": -1}
        # Kafka rolls a segment even for a marker that it then refuses, and a Fetch ends with its segment.
        self.rolls = self.chance(0.3)
        configs = {} if self.rolls else {"segment.ms": str(2**62)}
        configs["index.interval.bytes"] = self.pick("100", "4096")  # A Fetch lists aborted transactions up to an index entry.
        self.create_topic(TOPIC, [1], [1], configs=configs)
        self.initialize()

    def as_producer(self, api: str, **values: Any) -> Values:
        # A transaction holds a group's partition of the offsets topic. Whether two groups share one differs from run to run.
        return self.send(api, self.versions(api), keep=["group_id"], transactional_id=TRANSACTIONAL_ID, **self.producer, **values)

    def versions(self, api: str) -> tuple[int, ...]:
        return tuple(VERSIONS[api][self.is_second_protocol]) if api in VERSIONS and self.chance(0.95) else ()

    def adopt(self, answer: Values) -> None:
        """Continue with the producer id and epoch of an answer, if it has them."""
        if succeeded(answer) and answer.get("producer_id", -1) != -1:
            self.producer = {name: answer[name] for name in self.producer}
            self.sequences = Counter[int]()

    @action(2)
    def initialize(self) -> None:
        known = self.pick({}, self.producer)
        self.adopt(self.send("InitProducerId", transactional_id=TRANSACTIONAL_ID, transaction_timeout_ms=60_000, **known))

    def begin_new_epoch(self) -> None:
        self.adopt(self.send("InitProducerId", exact=True, transactional_id=TRANSACTIONAL_ID, transaction_timeout_ms=60_000))

    @action()
    def add_partitions(self, index: int | None = None) -> None:
        topics = [{"name": TOPIC, "partitions": self.several(*PARTITIONS) if index is None else [index]}]
        transaction = {"transactional_id": TRANSACTIONAL_ID, "topics": topics, **self.producer}
        old = {f"v3_and_below_{name}": value for name, value in transaction.items()}
        self.send("AddPartitionsToTxn", transactions=[transaction | {"verify_only": self.chance(0.2)}], **old)

    @action(6)
    def produce(self) -> None:
        index = self.pick(*PARTITIONS)
        if not self.is_second_protocol and self.chance(0.8):
            self.add_partitions(index)
        written = batch(2, attributes=TRANSACTIONAL, base_sequence=self.sequences[index], **self.producer)
        topics = [self.named(TOPIC) | {"partition_data": [{"index": index, "records": [written]}]}]
        request = {"transactional_id": TRANSACTIONAL_ID, "acks": -1, "timeout_ms": TIMEOUT_MS, "topic_data": topics}
        if succeeded(self.send("Produce", self.versions("Produce"), **request)):
            self.sequences[index] += 2

    @action(2)
    def commit_offsets(self, group_id: str = GROUP_ID) -> None:
        if not self.is_second_protocol and self.chance(0.8):
            self.as_producer("AddOffsetsToTxn", group_id=group_id)
        partition = {"partition_index": self.pick(*PARTITIONS), "committed_offset": self.pick(1, 5)}
        partition |= {"committed_leader_epoch": self.pick(-1, 0), "committed_metadata": self.pick(None, "note")}
        member = self.pick({}, {}, {}, {"generation_id": 1, "member_id": "nobody", "group_instance_id": "instance"})
        self.as_producer("TxnOffsetCommit", group_id=group_id, topics=[{"name": TOPIC, "partitions": [partition]}], **member)

    @action()
    def commit_offsets_of_an_odd_group(self) -> None:
        """Use a transaction of its own, for the reason given in `as_producer`."""
        self.begin_new_epoch()
        self.commit_offsets(self.pick("", "~" + "x" * 300, "~a b/é"))
        self.begin_new_epoch()

    @action(4)
    def end(self) -> None:
        self.adopt(self.as_producer("EndTxn", committed=self.chance()))

    @action()
    def write_markers(self) -> None:
        if self.rolls:
            return
        marker = {"transaction_result": self.chance(), "coordinator_epoch": self.pick(0, 0, 0, -1), **self.producer}
        marker |= {"transaction_version": self.pick(0, 1, 2), "topics": [{"name": TOPIC, "partition_indexes": [1]}]}
        # After a marker with a later epoch, the coordinator could not write its own.
        self.send("WriteTxnMarkers", keep=["coordinator_epoch", "producer_epoch"], markers=[marker])

    @action(2)
    def read(self) -> None:
        partitions = [{"partition": index, "partition_max_bytes": 2**20} for index in PARTITIONS]
        topics = [self.named(TOPIC, "topic") | {"partitions": partitions}]
        self.send("Fetch", exact=True, isolation_level=self.pick(0, 1), topics=topics)
        self.send("OffsetFetch", [8], exact=True, groups=[{"group_id": GROUP_ID, "topics": None}], require_stable=self.chance())

    @action(2)
    def read_a_part(self) -> None:
        partitions = [
            {"partition": index, "fetch_offset": self.pick(0, 0, 2, 3), "partition_max_bytes": self.random.randint(50, 300)}
            for index in PARTITIONS
        ]
        topics = [self.named(TOPIC, "topic") | {"partitions": partitions}]
        wait = {"max_wait_ms": LONG_WAIT_MS, "min_bytes": self.pick(1, 200)} if self.chance(0.2) else {}
        self.send("Fetch", exact=True, isolation_level=1, topics=topics, max_bytes=self.random.randint(50, 500), **wait)

    @action(2)
    def describe(self) -> None:
        self.send("DescribeTransactions", transactional_ids=[TRANSACTIONAL_ID])
        self.send("DescribeProducers", topics=[{"name": TOPIC, "partition_indexes": [*PARTITIONS]}])

    @action()
    def list_transactions(self) -> None:
        filters = {"state_filters": self.pick([], self.several("Ongoing", "Empty", "CompleteCommit", "CompleteAbort"))}
        filters |= {"duration_filter": self.pick(-1, -1, 10**7), "transactional_id_pattern": self.pick(None, *PATTERNS)}
        # Whether a transaction has lasted longer than 0 ms depends on speed.
        self.send("ListTransactions", keep=["duration_filter"], producer_id_filters=[self.producer["producer_id"]], **filters)

    def inspect(self) -> None:
        self.read()
        self.read_a_part()
        self.describe()
