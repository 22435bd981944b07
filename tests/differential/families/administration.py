"""Creates, changes, describes and deletes topics and settings, and asks about the cluster."""

from differential.family import TIMEOUT_MS, Family, action
from differential.messages import Values
from differential.target import BROKER_CONFIG, GROUP_CONFIG, TOPIC_CONFIG
from tinykraft.config.definitions import TOPIC_SETTINGS

TOPICS = ("~a", "~b", "~c.d", "~c_d")
VALID = {
    TOPIC_CONFIG: {
        "retention.ms": "86400000",
        "cleanup.policy": "compact",
        "compression.type": "lz4",
        "min.cleanable.dirty.ratio": "0.25",
        "unclean.leader.election.enable": "true",
        "min.insync.replicas": "2",
        "leader.replication.throttled.replicas": "0:1",
    },
    GROUP_CONFIG: {
        "consumer.session.timeout.ms": "50000",
        "consumer.heartbeat.interval.ms": "6000",
        "share.auto.offset.reset": "earliest",
        "share.isolation.level": "read_committed",
        "share.record.lock.duration.ms": "20000",
    },
    BROKER_CONFIG: {
        "log.retention.bytes": "1000000",
        "log.retention.ms": "86400000",
        "log.local.retention.bytes": "2000000",
        "log.local.retention.ms": "1000",
        "log.cleaner.dedupe.buffer.size": "2000000",
        "log.cleaner.threads": "2",
        "group.consumer.assignment.interval.ms": "2000",
        "max.connection.creation.rate": "1000",
        "message.max.bytes": "2000000",
        "num.io.threads": "16",
        "num.network.threads": "7",
        "node.id": "1",
    },
}
ODD_VALUES = (
    *("0", "-1", "-2", "1", "+5", " 7 ", "1_000", "0x10", "1e3", "1.5", "2147483648", "9223372036854775808", "NaN", "٣"),
    *("Infinity", "TRUE", "false", "yes", "", "*", "delete,compact", "delete,delete", "compact,", "GZIP"),
)


class Administration(Family):
    def begin(self) -> None:
        self.create_topic(TOPICS[0], [1], [1])

    def topic(self) -> str:
        return self.pick(TOPICS[0], *TOPICS)

    def settings(self, kind: int) -> list[Values]:
        if self.chance(0.3):
            names = sorted(TOPIC_SETTINGS) if kind == TOPIC_CONFIG else VALID[kind]
            return [{"name": self.pick(*names), "value": self.pick(*ODD_VALUES)}]
        return [{"name": name, "value": value} for name, value in self.several(*VALID[kind].items())]

    def resource(self) -> Values:
        kind = self.pick(TOPIC_CONFIG, TOPIC_CONFIG, GROUP_CONFIG, BROKER_CONFIG)
        name = {TOPIC_CONFIG: self.topic(), GROUP_CONFIG: "~g", BROKER_CONFIG: self.pick("1", "")}[kind]
        return {"resource_type": kind, "resource_name": name}

    @action(3)
    def create_topics(self) -> None:
        counted = {"num_partitions": self.pick(1, 2, -1), "replication_factor": self.pick(1, -1)}
        assignments = [{"partition_index": index, "broker_ids": [1]} for index in range(self.pick(1, 2))]
        layout = self.pick(counted, {"num_partitions": -1, "replication_factor": -1, "assignments": assignments})
        topics = [{"name": self.pick(*TOPICS), "configs": self.settings(TOPIC_CONFIG) if self.chance() else [], **layout}]
        self.send("CreateTopics", topics=topics, timeout_ms=TIMEOUT_MS, validate_only=self.chance())

    @action()
    def delete_topics(self) -> None:
        name = self.topic()
        topic = self.pick({"name": name}, {"name": None, "topic_id": self.topic_id(name)})
        self.send("DeleteTopics", topics=[topic], topic_names=[name], timeout_ms=TIMEOUT_MS)

    @action()
    def create_partitions(self) -> None:
        # Kafka tries to allocate as many partitions as it is asked for.
        topic = {"name": self.topic(), "count": self.pick(-1, 0, 2, 3, 3), "assignments": self.pick(None, [{"broker_ids": [1]}])}
        self.send("CreatePartitions", keep=["count"], topics=[topic], timeout_ms=TIMEOUT_MS, validate_only=self.chance())

    @action(4)
    def alter_configs(self) -> None:
        api, resource = self.pick("AlterConfigs", "IncrementalAlterConfigs", "IncrementalAlterConfigs"), self.resource()
        configs = self.settings(resource["resource_type"])
        if api == "IncrementalAlterConfigs":
            configs = [config | {"config_operation": self.pick(0, 0, 0, 1, 2, 3)} for config in configs]
        # All sequences share the broker's settings, so their changes are only validated.
        is_shared = resource["resource_type"] == BROKER_CONFIG
        request = {"resources": [resource | {"configs": configs}], "validate_only": is_shared or self.chance(0.4)}
        # For an unknown operation, Kafka's controller fails with an exception, and resigns for some seconds.
        self.send(api, keep=["config_operation", *["validate_only"] * is_shared], **request)

    @action(2)
    def describe_configs(self) -> None:
        resource = self.resource()
        # The two installations differ in some of the broker's settings, such as paths and ports.
        is_broker = resource["resource_type"] == BROKER_CONFIG
        resource["configuration_keys"] = self.several(*VALID[resource["resource_type"]]) if is_broker or self.chance() else None
        options = {"include_synonyms": self.chance(), "include_documentation": self.chance(0.1)}
        self.send("DescribeConfigs", keep=["resources"] * is_broker, resources=[resource], **options)

    @action()
    def list_config_resources(self) -> None:
        self.send("ListConfigResources", resource_types=self.several(2, 4, 8, 16, 32))

    @action(2)
    def metadata(self) -> None:
        name = self.topic()
        topics = self.pick([{"name": name}], [{"name": name}], [{"name": None, "topic_id": self.topic_id(name)}], None)
        operations = {f"include_{kind}_authorized_operations": self.chance() for kind in ("cluster", "topic")}
        self.send("Metadata", topics=topics, allow_auto_topic_creation=self.chance(0.2), **operations)

    @action()
    def describe_topic_partitions(self) -> None:
        names = self.several(*TOPICS)
        cursor = self.pick(None, {"topic_name": names[0], "partition_index": 1})
        request = {"topics": [{"name": name} for name in names], "cursor": cursor, "response_partition_limit": self.pick(1, 2000)}
        # Without topics, a page could be filled with those of other sequences.
        self.send("DescribeTopicPartitions", keep=["topics"], **request)

    @action()
    def use_log_dirs(self) -> None:
        name = self.topic()
        self.send("AlterReplicaLogDirs", dirs=[{"path": "<log_dir>", "topics": [{"name": name, "partitions": [0]}]}])
        self.send("DescribeLogDirs", topics=[{"topic": name, "partitions": [0, 1]}])

    @action()
    def reassign(self) -> None:
        name = self.topic()
        partitions = [{"partition_index": self.pick(0, 1), "replicas": self.pick([1], None)}]
        self.send("AlterPartitionReassignments", topics=[{"name": name, "partitions": partitions}])
        self.send("ListPartitionReassignments", topics=[{"name": name, "partition_indexes": [0]}])
        self.send("ElectLeaders", election_type=self.pick(0, 1), topic_partitions=[{"topic": name, "partitions": [0]}])

    @action()
    def describe_cluster(self) -> None:
        self.send("DescribeCluster", include_cluster_authorized_operations=self.chance(), include_fenced_brokers=self.chance())
        self.send("ApiVersions", client_software_name="test", client_software_version="1.0")

    @action()
    def report_telemetry(self) -> None:
        instance = self.send("GetTelemetrySubscriptions", exact=True)["client_instance_id"]
        if self.chance():
            self.send("GetTelemetrySubscriptions", client_instance_id=instance, exact=True)
        # Kafka remembers every instance, so one that is not new would depend on earlier sequences.
        push = {"subscription_id": 1, "terminating": self.chance(), "compression_type": self.pick(0, 1), "metrics": "m"}
        self.send("PushTelemetry", keep=["client_instance_id"], client_instance_id=instance, **push)

    def inspect(self) -> None:
        self.send("Metadata", [12], topics=None)
        named = [(TOPIC_CONFIG, name) for name in TOPICS] + [(GROUP_CONFIG, "~g")]
        resources = [{"resource_type": kind, "resource_name": name, "configuration_keys": None} for kind, name in named]
        self.send("DescribeConfigs", resources=resources)
