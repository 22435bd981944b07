"""Tests of `Wire`, which converts the Raft core's messages to Kafka's requests and responses and back.

`WIRE` belongs to node 1 and `OTHER` to node 2, both in the cluster "here". `request(peer, message)` and `response` convert to
Kafka's format; `asked_by` and `response_of` convert back. `is_foreign` detects another cluster's id. `VERSIONS` is (oldest,
newest).

The fields of the core's messages are: Vote(candidate, epoch, last epoch, last offset, pre-vote), BeginEpoch(leader, epoch),
EndEpoch(leader, epoch, successors), and Fetch(replica, epoch, offset, last epoch, high watermark, max wait, max bytes). Each
response begins with (error, epoch, leader); a VoteResponse adds `granted`, and a FetchResponse the high watermark and the log
start offset.
"""

import pytest
from tinykraft.raft.messages import (
    NO_LIMIT,
    AnyResponse,
    BeginEpoch,
    EndEpoch,
    EpochEnd,
    EpochResponse,
    Fetch,
    FetchResponse,
    Vote,
    VoteResponse,
)
from tinykraft.raft.messages import Request as Asked
from tinykraft.raft.wire import Wire, refusal
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.vote import PartitionData, TopicData, VoteRequest

ADDRESSES = {1: ("one", 9093), 2: ("two", 9093), 3: ("three", 9093)}
WIRE = Wire("here", 1, ADDRESSES, "CONTROLLER")
OTHER = Wire("here", 2, ADDRESSES, "CONTROLLER")
BATCH = b"batches" * 10

ASKED: list[Asked] = [
    Vote(1, 7, 5, 42, True),
    Vote(1, 7, 5, 42, False),
    BeginEpoch(1, 7),
    EndEpoch(1, 7, (3, 2)),
    Fetch(1, 7, 42, 5, 40, 500, 1 << 20),
    Fetch(1, 7, 42, 5, NO_LIMIT, 500, 1 << 20),
]


def sent(request: Request, version: int) -> Request:
    """Encode and decode a request, as sending it would."""
    return codec.decode(type(request), version, b"".join(map(bytes, codec.encode(request, version))), 0)


def answered(response: Response, version: int) -> Response:
    """Encode and decode a response, as sending it would."""
    return codec.decode(type(response), version, b"".join(map(bytes, codec.encode(response, version))), 0)


@pytest.mark.parametrize("asked", ASKED, ids=str)
def test_request_survives_a_round_trip(asked: Asked) -> None:
    request = WIRE.request(2, asked)
    version = type(request).VERSIONS[1]
    assert OTHER.asked_by(sent(request, version), version) == asked
    assert not OTHER.is_foreign(request)
    assert Wire("there", 2, ADDRESSES, "CONTROLLER").is_foreign(request)


@pytest.mark.parametrize(
    ("asked", "answer"),
    [
        (ASKED[0], VoteResponse(ErrorCode.NONE, 7, 3, True)),
        (ASKED[1], VoteResponse(ErrorCode.FENCED_LEADER_EPOCH, 9, -1, False)),
        (ASKED[2], EpochResponse(ErrorCode.NONE, 7, 1)),
        (ASKED[3], EpochResponse(ErrorCode.INVALID_REQUEST, 7, 1)),
        (ASKED[4], FetchResponse(ErrorCode.NONE, 7, 2, 41, 3, records=BATCH)),
        (ASKED[4], FetchResponse(ErrorCode.NONE, 7, 2, 41, 3, diverging=EpochEnd(4, 30))),
        (ASKED[4], FetchResponse(ErrorCode.NONE, 7, 2, 41, 3, snapshot=EpochEnd(4, 30))),
        (ASKED[4], FetchResponse(ErrorCode.UNKNOWN_LEADER_EPOCH, 6, 2)),
    ],
    ids=str,
)
def test_response_survives_a_round_trip(asked: Asked, answer: AnyResponse) -> None:
    request = WIRE.request(2, asked)
    records = [answer.records] if isinstance(answer, FetchResponse) and len(answer.records) else []
    version = type(request).VERSIONS[1]
    got = answered(OTHER.response(request, version, answer, records), version)
    assert WIRE.response_of(got) == answer
    expected = [(answer.leader_id, *ADDRESSES[answer.leader_id])] if answer.leader_id > 0 else []
    assert [(endpoint.node_id, endpoint.host, endpoint.port) for endpoint in got.node_endpoints] == expected  # type: ignore[attr-defined]


@pytest.mark.parametrize("asked", ASKED, ids=str)
def test_top_level_error_in_a_response_raises(asked: Asked) -> None:
    request = WIRE.request(2, asked)
    response = answered(refusal(request, ErrorCode.INCONSISTENT_CLUSTER_ID), type(request).VERSIONS[1])
    with pytest.raises(KafkaError) as caught:
        WIRE.response_of(response)
    assert caught.value.code is ErrorCode.INCONSISTENT_CLUSTER_ID


@pytest.mark.parametrize("asked", ASKED, ids=str)
def test_old_versions_can_be_answered(asked: Asked) -> None:
    request = WIRE.request(2, asked)
    cls = type(request)
    oldest = 12 if isinstance(asked, Fetch) else cls.VERSIONS[0]
    for version in range(oldest, cls.VERSIONS[1] + 1):
        response: AnyResponse = EpochResponse(ErrorCode.NONE, 7, 3)
        if isinstance(asked, Fetch):
            response = FetchResponse(ErrorCode.NONE, 7, 3, 5, 0, diverging=EpochEnd(4, 30))
        elif isinstance(asked, Vote):
            response = VoteResponse(ErrorCode.NONE, 7, 3, True)
        assert WIRE.response_of(answered(OTHER.response(request, version, response), version)) == response


def test_fetch_version_without_divergence_support_is_rejected() -> None:
    with pytest.raises(KafkaError) as caught:
        OTHER.asked_by(WIRE.request(2, ASKED[4]), 11)
    assert caught.value.code is ErrorCode.UNSUPPORTED_VERSION


def test_a_request_for_another_voter_is_refused() -> None:
    for asked in (ASKED[0], ASKED[2]):
        with pytest.raises(KafkaError) as caught:
            OTHER.asked_by(WIRE.request(3, asked), 1)
        assert caught.value.code is ErrorCode.INVALID_VOTER_KEY


def test_request_for_another_partition_is_rejected() -> None:
    for topics in ([], [TopicData(topic_name="t")]):
        with pytest.raises(KafkaError) as caught:
            WIRE.asked_by(VoteRequest(topics=topics), 2)
        assert caught.value.code is ErrorCode.INVALID_REQUEST
    for name, index in (("t", 0), ("__cluster_metadata", 1)):
        topic = TopicData(topic_name=name, partitions=[PartitionData(partition_index=index, replica_id=2)])
        with pytest.raises(KafkaError) as caught:
            WIRE.asked_by(VoteRequest(topics=[topic]), 2)
        assert caught.value.code is ErrorCode.INVALID_REQUEST


@pytest.mark.parametrize(("version", "code"), [(12, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), (13, ErrorCode.UNKNOWN_TOPIC_ID)])
def test_old_fetches_name_the_topic_and_new_ones_its_id(version: int, code: ErrorCode) -> None:
    good = WIRE.request(2, ASKED[4])
    assert isinstance(good, FetchRequest)
    good.topics[0].topic = "__cluster_metadata"
    good.replica_id = 9
    asked = OTHER.asked_by(good, version)
    assert isinstance(asked, Fetch)
    assert asked.replica_id == 9
    with pytest.raises(KafkaError) as caught:
        OTHER.asked_by(FetchRequest(topics=[FetchTopic(topic="t", partitions=[FetchPartition()])]), version)
    assert caught.value.code is code
