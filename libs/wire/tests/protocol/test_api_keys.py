"""Compares the key, versions and listeners of every declared API with a table taken from Apache Kafka 4.3's definitions.

A flexible version (KIP-482) has compact lengths and tagged fields; None means that the API has no such version.
"""

import pytest
from sample_messages import message_classes
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.message import Request, Response

# Name: key, first and last version, first flexible version, listeners (b: broker, c: controller). InitProducerId has a
# version 6, which 4.3 marks as unstable.
KAFKA_4_3 = {
    "Produce": (0, 3, 13, 9, "b"),
    "Fetch": (1, 4, 18, 12, "bc"),
    "ListOffsets": (2, 1, 11, 6, "b"),
    "Metadata": (3, 0, 13, 9, "b"),
    "OffsetCommit": (8, 2, 10, 8, "b"),
    "OffsetFetch": (9, 1, 10, 6, "b"),
    "FindCoordinator": (10, 0, 6, 3, "b"),
    "JoinGroup": (11, 0, 9, 6, "b"),
    "Heartbeat": (12, 0, 4, 4, "b"),
    "LeaveGroup": (13, 0, 5, 4, "b"),
    "SyncGroup": (14, 0, 5, 4, "b"),
    "DescribeGroups": (15, 0, 6, 5, "b"),
    "ListGroups": (16, 0, 5, 3, "b"),
    "ApiVersions": (18, 0, 4, 3, "bc"),
    "CreateTopics": (19, 2, 7, 5, "bc"),
    "DeleteTopics": (20, 1, 6, 4, "bc"),
    "DeleteRecords": (21, 0, 2, 2, "b"),
    "InitProducerId": (22, 0, 5, 2, "b"),
    "OffsetForLeaderEpoch": (23, 2, 4, 4, "b"),
    "AddPartitionsToTxn": (24, 0, 5, 3, "b"),
    "AddOffsetsToTxn": (25, 0, 4, 3, "b"),
    "EndTxn": (26, 0, 5, 3, "b"),
    "WriteTxnMarkers": (27, 1, 2, 1, "b"),
    "TxnOffsetCommit": (28, 0, 5, 3, "b"),
    "DescribeTransactions": (65, 0, 0, 0, "b"),
    "ListTransactions": (66, 0, 2, 0, "b"),
    "DescribeConfigs": (32, 1, 4, 4, "bc"),
    "AlterConfigs": (33, 0, 2, 2, "bc"),
    "AlterReplicaLogDirs": (34, 1, 2, 2, "b"),
    "DescribeLogDirs": (35, 1, 5, 2, "b"),
    "CreatePartitions": (37, 0, 3, 2, "bc"),
    "DeleteGroups": (42, 0, 2, 2, "b"),
    "IncrementalAlterConfigs": (44, 0, 1, 1, "bc"),
    "ListConfigResources": (74, 0, 1, 0, "b"),
    "AddRaftVoter": (80, 0, 1, 0, "bc"),
    "RemoveRaftVoter": (81, 0, 0, 0, "bc"),
    "AlterPartitionReassignments": (45, 0, 1, 0, "bc"),
    "ListPartitionReassignments": (46, 0, 0, 0, "bc"),
    "OffsetDelete": (47, 0, 0, None, "b"),
    "Vote": (52, 0, 2, 0, "c"),
    "BeginQuorumEpoch": (53, 0, 1, 1, "c"),
    "EndQuorumEpoch": (54, 0, 1, 1, "c"),
    "ElectLeaders": (43, 0, 2, 2, "bc"),
    "UnregisterBroker": (64, 0, 0, 0, "bc"),
    "UpdateFeatures": (57, 0, 2, 0, "bc"),
    "DescribeQuorum": (55, 0, 2, 0, "bc"),
    "AlterPartition": (56, 2, 3, 0, "c"),
    "Envelope": (58, 0, 0, 0, "c"),
    "FetchSnapshot": (59, 0, 1, 0, "c"),
    "DescribeCluster": (60, 0, 2, 0, "bc"),
    "DescribeProducers": (61, 0, 0, 0, "b"),
    "BrokerRegistration": (62, 0, 4, 0, "c"),
    "BrokerHeartbeat": (63, 0, 2, 0, "c"),
    "AllocateProducerIds": (67, 0, 0, 0, "c"),
    "ControllerRegistration": (70, 0, 0, 0, "c"),
    "AssignReplicasToDirs": (73, 0, 0, 0, "c"),
    "UpdateRaftVoter": (82, 0, 0, 0, "c"),
    "DescribeTopicPartitions": (75, 0, 0, 0, "b"),
    "ConsumerGroupHeartbeat": (68, 0, 1, 0, "b"),
    "ConsumerGroupDescribe": (69, 0, 1, 0, "b"),
    "ShareGroupHeartbeat": (76, 1, 1, 0, "b"),
    "ShareFetch": (78, 1, 2, 0, "b"),
    "ShareAcknowledge": (79, 1, 2, 0, "b"),
    "ShareGroupDescribe": (77, 1, 1, 0, "b"),
    "InitializeShareGroupState": (83, 0, 0, 0, "b"),
    "ReadShareGroupState": (84, 0, 0, 0, "b"),
    "WriteShareGroupState": (85, 0, 1, 0, "b"),
    "DeleteShareGroupState": (86, 0, 0, 0, "b"),
    "ReadShareGroupStateSummary": (87, 0, 1, 0, "b"),
    "DescribeShareGroupOffsets": (90, 0, 1, 0, "b"),
    "AlterShareGroupOffsets": (91, 0, 0, 0, "b"),
    "DeleteShareGroupOffsets": (92, 0, 0, 0, "b"),
    "StreamsGroupHeartbeat": (88, 0, 0, 0, "b"),
    "StreamsGroupDescribe": (89, 0, 0, 0, "b"),
    "GetTelemetrySubscriptions": (71, 0, 0, 0, "b"),
    "PushTelemetry": (72, 0, 0, 0, "b"),
    "CreateDelegationToken": (38, 1, 3, 2, "bc"),
    "RenewDelegationToken": (39, 1, 2, 2, "bc"),
    "ExpireDelegationToken": (40, 1, 2, 2, "bc"),
    "DescribeDelegationToken": (41, 1, 3, 2, "bc"),
    "SaslHandshake": (17, 0, 1, None, "bc"),
    "SaslAuthenticate": (36, 0, 2, 2, "bc"),
    "DescribeUserScramCredentials": (50, 0, 0, 0, "bc"),
    "AlterUserScramCredentials": (51, 0, 0, 0, "bc"),
    "DescribeAcls": (29, 1, 3, 2, "bc"),
    "CreateAcls": (30, 1, 3, 2, "bc"),
    "DeleteAcls": (31, 1, 3, 2, "bc"),
    "DescribeClientQuotas": (48, 0, 1, 1, "b"),
    "AlterClientQuotas": (49, 0, 1, 1, "bc"),
}
REQUESTS = {cls.__name__.removesuffix("Request"): cls for cls in message_classes() if issubclass(cls, Request)}
RESPONSES = {cls.__name__.removesuffix("Response"): cls for cls in message_classes() if issubclass(cls, Response)}


def test_every_declared_api_is_in_the_table() -> None:
    assert sorted(REQUESTS) == sorted(KAFKA_4_3)
    assert sorted(RESPONSES) == sorted(KAFKA_4_3)


@pytest.mark.parametrize("name", sorted(KAFKA_4_3))
def test_api_key_versions_and_listeners_match_kafka(name: str) -> None:
    request, response = REQUESTS[name], RESPONSES[name]
    listeners = "".join(listener[0] for listener in sorted(request.LISTENERS))
    assert (request.API_KEY, *request.VERSIONS, request.FLEXIBLE_FROM, listeners) == KAFKA_4_3[name]
    assert (response.API_KEY, *response.VERSIONS, response.FLEXIBLE_FROM) == KAFKA_4_3[name][:4]


@pytest.mark.parametrize("name", sorted(KAFKA_4_3))
def test_api_key_enum_name_matches_the_request_class(name: str) -> None:
    key = ApiKey(KAFKA_4_3[name][0])
    assert key.name.replace("_", "").lower() == name.lower()


def test_api_keys_have_no_gaps_except_those_removed_in_kafka_4() -> None:
    assert set(range(max(ApiKey) + 1)) - set(ApiKey) == {4, 5, 6, 7}
