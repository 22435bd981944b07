"""Sends the requests of brokers and voters to the controller's listener.

These could depose the controller or fence the broker. So they come from a broker that never runs, or from a voter with an old
epoch, and mutations keep it that way.
"""

from differential.brokers import encoded
from differential.cleaning import ABSENT_BROKER
from differential.family import TIMEOUT_MS, Family, action
from differential.messages import APIS, Values, completed, succeeded
from differential.mutations import UNKNOWN_ID

METADATA_TOPIC = "__cluster_metadata"
CLUSTER = {"cluster_id": "<cluster_id>"}
ENDPOINT = {"name": "CONTROLLER", "host": "127.0.0.1", "port": 1}
SSL = 1
DIRECTORY = "00000000-0000-0001-0000-000000000001"
# Any epoch of a running quorum is later.
OLD_EPOCHS = (0, -1)


class Controller(Family):
    keep = (
        *("broker_id", "controller_id", "replica_epoch", "leader_epoch", "current_leader_epoch"),
        # Kafka's controller halts for a listener without a name, and for an empty list in some requests of the quorum.
        *("listeners", "topics[]", "partitions[]"),
    )

    def begin(self) -> None:
        self.via = "controller"
        self.broker: Values = {"broker_id": ABSENT_BROKER, "broker_epoch": -1}
        self.features = [
            {
                "name": feature["name"],
                "min_supported_version": feature["min_version"],
                "max_supported_version": feature["max_version"],
            }
            for feature in self.send("ApiVersions", [4], client_software_name="a", client_software_version="1")[
                "supported_features"
            ]
        ]
        self.register_broker()

    @action(2)
    def register_broker(self) -> None:
        request = {
            "listeners": [ENDPOINT | {"name": "SSL", "security_protocol": SSL}],
            "features": self.features,
            "log_dirs": [DIRECTORY],
        }
        request |= {"incarnation_id": UNKNOWN_ID, "rack": self.pick(None, "north"), "is_migrating_zk_broker": self.chance(0.1)}
        previous = self.broker["broker_epoch"]
        answer = self.send("BrokerRegistration", broker_id=ABSENT_BROKER, previous_broker_epoch=previous, **request, **CLUSTER)
        if succeeded(answer):
            self.broker["broker_epoch"] = answer["broker_epoch"]

    @action(2)
    def heartbeat(self) -> None:
        # A broker that has not caught up stays fenced, so that it gets no partitions.
        request = {"current_metadata_offset": -1, "want_fence": self.chance(), "want_shut_down": self.chance(0.2)}
        request |= {"offline_log_dirs": self.pick([], [], [UNKNOWN_ID]), "cordoned_log_dirs": self.pick([], [DIRECTORY])}
        end = {"partition_index": 1, "current_leader_epoch": 1, "last_epoch": 1, "end_offset": 1}
        request["log_ends"] = self.pick(None, [end | {"topic_id": self.topic_id("shared-a")}])
        if self.send("BrokerHeartbeat", keep=["current_metadata_offset"], **request, **self.broker).get("should_shut_down"):
            self.send("UnregisterBroker", exact=True, broker_id=ABSENT_BROKER)  # Its session has ended only here (`known.py`).

    @action()
    def unregister_broker(self) -> None:
        self.send("UnregisterBroker", via=self.pick("broker", "controller"), broker_id=ABSENT_BROKER)

    @action()
    def allocate_producer_ids(self) -> None:
        self.send("AllocateProducerIds", **self.broker)

    @action()
    def alter_partition(self) -> None:
        partition = {"partition_index": 1, "leader_epoch": self.pick(-1, 0, 1), "partition_epoch": self.pick(0, 1)}
        partition |= {"new_isr": [1], "new_isr_with_epochs": [{"broker_id": 1, "broker_epoch": 1}]}
        self.send("AlterPartition", topics=[{"topic_id": self.topic_id("shared-a"), "partitions": [partition]}], **self.broker)

    @action()
    def assign_directories(self) -> None:
        topics = [{"topic_id": self.topic_id("shared-a"), "partitions": [{"partition_index": 1}]}]
        self.send("AssignReplicasToDirs", directories=[{"id": DIRECTORY, "topics": topics}], **self.broker)

    @action()
    def register_controller(self) -> None:
        # A registration cannot be removed, so its features must allow whatever later sequences ask.
        request = {"incarnation_id": UNKNOWN_ID, "listeners": [ENDPOINT | {"security_protocol": SSL}], "features": self.features}
        self.send("ControllerRegistration", keep=["features"], controller_id=ABSENT_BROKER, **request)

    @action(2)
    def update_features(self) -> None:
        feature = self.pick(*(feature["name"] for feature in self.features))
        update = {"feature": feature, "max_version_level": self.pick(0, 1, 2, 99), "upgrade_type": self.pick(1, 2, 3)}
        if self.chance(0.8):
            self.send("UpdateFeatures", [1, 2], keep=["validate_only"], feature_updates=[update], validate_only=True)
        else:  # Version 0 cannot only validate.
            self.send("UpdateFeatures", [0], feature_updates=[update | {"feature": "~none", "allow_downgrade": self.chance()}])

    @action(4)
    def act_as_voter(self) -> None:
        epoch, directories = self.pick(*OLD_EPOCHS), {"replica_directory_id": DIRECTORY, "voter_directory_id": DIRECTORY}
        candidate = {"replica_id": ABSENT_BROKER, "replica_epoch": epoch, "pre_vote": self.chance()}
        leader = {"leader_id": ABSENT_BROKER, "leader_epoch": epoch}
        successors = {"preferred_successors": [1], "preferred_candidates": [{"candidate_id": 1}]}
        api, partition, request = self.pick(
            ("Vote", candidate | self.pick({}, directories), {"voter_id": 1}),
            ("BeginQuorumEpoch", leader, {"voter_id": 1, "leader_endpoints": [ENDPOINT]}),
            ("BeginQuorumEpoch", leader | {"voter_directory_id": DIRECTORY}, {"voter_id": self.pick(1, ABSENT_BROKER)}),
            ("EndQuorumEpoch", leader | successors, {"leader_endpoints": [ENDPOINT]}),
        )
        self.send(api, topics=[{"topic_name": METADATA_TOPIC, "partitions": [partition]}], **CLUSTER | request)

    @action()
    def fetch_snapshot(self) -> None:
        partition = {"current_leader_epoch": self.pick(0, 1, 99), "snapshot_id": {"end_offset": 5, "epoch": 1}}
        topics = [{"name": METADATA_TOPIC, "partitions": [partition | {"replica_directory_id": DIRECTORY}]}]
        self.send("FetchSnapshot", replica_id=ABSENT_BROKER, max_bytes=1000, topics=topics, **CLUSTER)

    @action(2)
    def change_voters(self) -> None:
        """The quorum is static, so it refuses these changes."""
        voter = {"voter_id": ABSENT_BROKER, "voter_directory_id": DIRECTORY, **CLUSTER}
        update = {"current_leader_epoch": self.pick(0, 1), "k_raft_version_feature": {"max_supported_version": 1}}
        api, request = self.pick(
            ("AddRaftVoter", {"listeners": [ENDPOINT], "timeout_ms": TIMEOUT_MS, "ack_when_committed": self.chance()}),
            ("RemoveRaftVoter", {}),
            ("UpdateRaftVoter", update | {"listeners": [ENDPOINT]}),
        )
        self.send(api, keep=["voter_id"], **voter, **request)

    @action()
    def describe_quorum(self) -> None:
        topics = [{"topic_name": METADATA_TOPIC, "partitions": [{}]}]
        self.send("DescribeQuorum", via=self.pick("broker", "controller"), topics=topics)

    @action()
    def forward(self) -> None:
        """Send a request inside an envelope, as a broker does for its clients."""
        inside = encoded(
            "ListPartitionReassignments", 0, completed(APIS["ListPartitionReassignments"].request, {"topics": []}, 0)
        )
        # The version, the type and the name as compact strings, no token, and no tagged fields.
        principal = "\0\0\x05User\x0aANONYMOUS\0\0"
        self.send(
            "Envelope", request_data=inside.decode("latin-1"), request_principal=principal, client_host_address="\x7f\0\0\1"
        )

    def inspect(self) -> None:
        self.send("DescribeCluster", [2], via="broker", include_fenced_brokers=True)
