"""Uses one replicated topic on three brokers, while its leaders and replicas move."""

from differential.families.records import PARTITIONS, TOPIC, Records
from differential.family import TIMEOUT_MS, action
from differential.messages import TRANSACTIONAL, batch, find, succeeded

NODES = (1, 2, 3)


class Leaders(Records):
    brokers = 3
    # A short timeout races with replication, and a fetch in a follower's name changes what the leader believes of it.
    keep = ("timeout_ms", "replica_id", "replica_state")

    def create(self) -> None:
        # A marker would roll the segment. Kafka then answers a waiting fetch in a race with that marker's replication.
        configs = {"min.insync.replicas": self.pick("1", "2"), "segment.ms": str(2**62)}
        self.create_topic(TOPIC, [1, 2, 3], [2, 3, 1], configs=configs)
        self.look_up()

    def look_up(self) -> None:
        answer = self.send("Metadata", [12], exact=True, node=self.pick(*NODES), topics=[{"name": TOPIC}])
        self.partitions = {partition["partition_index"]: partition for partition in answer["topics"][0]["partitions"]}

    def node(self, partition: int) -> int:
        return self.pick(*NODES) if self.chance(0.2) else self.partitions[partition]["leader_id"]

    def leader_epoch(self) -> int:
        newest = max(partition["leader_epoch"] for partition in self.partitions.values())
        return self.pick(-1, newest, self.random.randint(0, newest))

    @action(3)
    def move_leader(self) -> None:
        index = self.pick(*PARTITIONS)
        replicas = self.partitions[index]["replica_nodes"]
        partition = {"partition_index": index, "replicas": self.random.sample(replicas, len(replicas))}
        self.send("AlterPartitionReassignments", topics=[{"name": TOPIC, "partitions": [partition]}])
        # Without a list, the election would move the leaders of other sequences too.
        self.send("ElectLeaders", keep=["topic_partitions"], topic_partitions=[{"topic": TOPIC, "partitions": [index]}])
        self.look_up()

    @action()
    def move_replicas(self) -> None:
        partition = {"partition_index": self.pick(*PARTITIONS), "replicas": self.random.sample(NODES, self.pick(2, 3))}
        topics = [{"name": TOPIC, "partitions": [partition]}]
        keep = ["topics[]", "partitions[]"]  # A repeated partition would raise its leader epoch twice on Kafka (`known.py`).
        self.send("AlterPartitionReassignments", keep=keep, topics=topics, allow_replication_factor_change=self.chance(0.8))
        self.send("ListPartitionReassignments", topics=[{"name": TOPIC, "partition_indexes": [*PARTITIONS]}])
        self.send("DescribeTopicPartitions", node=self.pick(*NODES), topics=[{"name": TOPIC}])
        self.look_up()

    @action()
    def transact_across_a_move(self) -> None:
        named = {"transactional_id": "~x"}
        answer = self.send("InitProducerId", exact=True, transaction_timeout_ms=60_000, **named)
        producer = {name: answer[name] for name in ("producer_id", "producer_epoch")}
        data = [{"index": 0, "records": [batch(1, attributes=TRANSACTIONAL, base_sequence=0, **producer)]}]
        request = {"acks": -1, "timeout_ms": TIMEOUT_MS, "topic_data": [self.named(TOPIC) | {"partition_data": data}]}
        answer = self.send("Produce", [12, 13], node=self.node(0), **request, **named)
        self.note_negative_offset()
        self.move_leader()
        if succeeded(answer) and find(answer, "base_offset"):
            self.send("EndTxn", [5], committed=self.chance(), **producer, **named)
