"""Converts between the messages of the Raft state machine (`raft.messages`) and Kafka's requests and responses.

All are about partition 0 of `__cluster_metadata`. `asked` is always a request, and `answer` a response, in the state machine's
form. A malformed message raises KafkaError with the code to respond with. This corresponds to Kafka's ``RaftUtil``.
"""

import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request as KafkaRequest
from tinykraft_wire.protocol.message import Response as KafkaResponse
from tinykraft_wire.protocol.messages import (
    add_raft_voter,
    begin_quorum_epoch,
    end_quorum_epoch,
    fetch,
    fetch_snapshot,
    remove_raft_voter,
    update_raft_voter,
    vote,
)

from tinykraft.log.log_manager import METADATA_TOPIC
from tinykraft.raft.messages import (
    AnyResponse,
    BeginEpoch,
    EndEpoch,
    EpochEnd,
    EpochResponse,
    Fetch,
    FetchResponse,
    Request,
    Vote,
    VoteResponse,
)
from tinykraft.raft.voter_set import NO_DIRECTORY, Address, Voter
from tinykraft.storage.port import Buffer

# Kafka's fixed topic id of `__cluster_metadata`.
TOPIC_ID = uuid.UUID(int=1)
NO_REPLICA = -1
TOPIC_IDS_SINCE, REPLICA_STATES_SINCE = 13, 15  # The first versions of Fetch with topic ids, and with `replica_state`.
# The first versions in which a Fetch can report divergence, and in which Fetch and other responses have the leader's endpoint.
FETCH_VERSION_MIN, FETCH_ENDPOINTS_SINCE, ENDPOINTS_SINCE = 12, 16, 1


class Wire:
    """Converts the quorum messages of one node. `addresses` has the host and port of every voter's controller listener."""

    def __init__(
        self,
        cluster_id: str,
        node_id: int,
        addresses: Mapping[int, tuple[str, int]],
        listener: str,
        directory_id: uuid.UUID = NO_DIRECTORY,
    ) -> None:
        self._directory_id = directory_id
        self.cluster_id = cluster_id
        self._node_id = node_id
        self._addresses = addresses
        self._listener = listener

    # Outgoing requests, and their responses.

    def request(self, peer: int, asked: Request) -> KafkaRequest:
        if isinstance(asked, Vote):
            ballot = vote.PartitionData(
                partition_index=0,
                replica_epoch=asked.epoch,
                replica_id=asked.candidate_id,
                replica_directory_id=asked.directory_id,
                voter_directory_id=asked.voter_directory_id,
                last_offset_epoch=asked.last_epoch,
                last_offset=asked.last_offset,
                pre_vote=asked.pre_vote,
            )
            topic = vote.TopicData(topic_name=METADATA_TOPIC, partitions=[ballot])
            return vote.VoteRequest(cluster_id=self.cluster_id, voter_id=peer, topics=[topic])
        if isinstance(asked, BeginEpoch):
            return self._begin(peer, asked)
        if isinstance(asked, EndEpoch):
            return self._end(asked)
        return self._fetch(asked)

    def _begin(self, peer: int, asked: BeginEpoch) -> KafkaRequest:
        data = begin_quorum_epoch.PartitionData(
            partition_index=0, voter_directory_id=asked.voter_directory_id, leader_id=asked.leader_id, leader_epoch=asked.epoch
        )
        host, port = self._addresses[self._node_id]
        return begin_quorum_epoch.BeginQuorumEpochRequest(
            cluster_id=self.cluster_id,
            voter_id=peer,
            topics=[begin_quorum_epoch.TopicData(topic_name=METADATA_TOPIC, partitions=[data])],
            leader_endpoints=[begin_quorum_epoch.LeaderEndpoint(name=self._listener, host=host, port=port)],
        )

    def _end(self, asked: EndEpoch) -> KafkaRequest:
        directory_ids = dict(zip(asked.successors, asked.directory_ids, strict=False))
        data = end_quorum_epoch.PartitionData(
            partition_index=0,
            leader_id=asked.leader_id,
            leader_epoch=asked.epoch,
            preferred_successors=list(asked.successors),
            preferred_candidates=[
                end_quorum_epoch.ReplicaInfo(
                    candidate_id=node_id, candidate_directory_id=directory_ids.get(node_id, NO_DIRECTORY)
                )
                for node_id in asked.successors
            ],
        )
        host, port = self._addresses[self._node_id]
        return end_quorum_epoch.EndQuorumEpochRequest(
            cluster_id=self.cluster_id,
            topics=[end_quorum_epoch.TopicData(topic_name=METADATA_TOPIC, partitions=[data])],
            leader_endpoints=[end_quorum_epoch.LeaderEndpoint(name=self._listener, host=host, port=port)],
        )

    def _fetch(self, asked: Fetch) -> KafkaRequest:
        data = fetch.FetchPartition(
            partition=0,
            current_leader_epoch=asked.epoch,
            fetch_offset=asked.offset,
            last_fetched_epoch=asked.last_epoch,
            partition_max_bytes=asked.max_bytes,
            high_watermark=asked.high_watermark,
            replica_directory_id=asked.directory_id,
        )
        return fetch.FetchRequest(
            cluster_id=self.cluster_id,
            replica_state=fetch.ReplicaState(replica_id=asked.replica_id),
            max_wait_ms=asked.max_wait_ms,
            min_bytes=0,
            max_bytes=asked.max_bytes,
            topics=[fetch.FetchTopic(topic_id=TOPIC_ID, partitions=[data])],
        )

    def response_of(self, response: Any) -> AnyResponse:
        """Convert a voter's response. Raises KafkaError if it has a top-level error, or is not about exactly one partition."""
        if response.error_code != ErrorCode.NONE:
            raise KafkaError(error_of(response.error_code))
        if isinstance(response, fetch.FetchResponse):
            data = _only(_only(response.responses).partitions)
            diverges = data.diverging_epoch.epoch >= 0
            diverging = EpochEnd(data.diverging_epoch.epoch, data.diverging_epoch.end_offset) if diverges else None
            snapshot = EpochEnd(data.snapshot_id.epoch, data.snapshot_id.end_offset) if data.snapshot_id.epoch >= 0 else None
            return FetchResponse(
                error_of(data.error_code),
                data.current_leader.leader_epoch,
                data.current_leader.leader_id,
                data.high_watermark,
                data.log_start_offset,
                diverging,
                snapshot,
                data.records or b"",
            )
        data = _only(_only(response.topics).partitions)
        error = error_of(data.error_code)
        if isinstance(response, vote.VoteResponse):
            return VoteResponse(error, data.leader_epoch, data.leader_id, data.vote_granted)
        return EpochResponse(error, data.leader_epoch, data.leader_id)

    def leader_address(self, message: Any, leader_id: int) -> Address | None:
        """Return the leader's address from a response, or from a BeginQuorumEpoch or EndQuorumEpoch request, if it has one."""
        if isinstance(message, KafkaResponse):
            found = [endpoint for endpoint in getattr(message, "node_endpoints", ()) if endpoint.node_id == leader_id]
        else:
            found = [endpoint for endpoint in message.leader_endpoints if endpoint.name.upper() == self._listener]
        return (found[0].host, found[0].port) if found else None

    # Requests about this node's entry among the voters.

    def add_voter_request(self, voter: Voter, timeout_ms: int) -> KafkaRequest:
        return add_raft_voter.AddRaftVoterRequest(
            cluster_id=self.cluster_id,
            timeout_ms=timeout_ms,
            voter_id=voter.node_id,
            voter_directory_id=voter.directory_id,
            listeners=[
                add_raft_voter.Listener(name=endpoint.name, host=endpoint.host, port=endpoint.port)
                for endpoint in voter.endpoints
            ],
        )

    def remove_voter_request(self, voter: Voter) -> KafkaRequest:
        return remove_raft_voter.RemoveRaftVoterRequest(
            cluster_id=self.cluster_id, voter_id=voter.node_id, voter_directory_id=voter.directory_id
        )

    def update_voter_request(self, voter: Voter, epoch: int) -> KafkaRequest:
        lowest, highest = voter.levels
        return update_raft_voter.UpdateRaftVoterRequest(
            cluster_id=self.cluster_id,
            current_leader_epoch=epoch,
            voter_id=voter.node_id,
            voter_directory_id=voter.directory_id,
            listeners=[
                update_raft_voter.Listener(name=endpoint.name, host=endpoint.host, port=endpoint.port)
                for endpoint in voter.endpoints
            ],
            k_raft_version_feature=update_raft_voter.KRaftVersionFeature(
                min_supported_version=lowest, max_supported_version=highest
            ),
        )

    # Incoming requests.

    def asked_by(self, request: Any, api_version: int) -> Request:
        """Convert another node's request to the state machine's message. Raises KafkaError with the code for the response."""
        if isinstance(request, fetch.FetchRequest):
            return self._fetch_of(request, api_version)
        data = _partition(request)
        if isinstance(request, vote.VoteRequest):
            self._check_voter(request.voter_id)
            return Vote(
                data.replica_id,
                data.replica_epoch,
                data.last_offset_epoch,
                data.last_offset,
                data.pre_vote,
                data.replica_directory_id,
                data.voter_directory_id,
            )
        if isinstance(request, begin_quorum_epoch.BeginQuorumEpochRequest):
            self._check_voter(request.voter_id)
            return BeginEpoch(data.leader_id, data.leader_epoch, data.voter_directory_id)
        successors = data.preferred_successors or [candidate.candidate_id for candidate in data.preferred_candidates]
        return EndEpoch(data.leader_id, data.leader_epoch, tuple(successors))

    def _fetch_of(self, request: fetch.FetchRequest, api_version: int) -> Fetch:
        if api_version < FETCH_VERSION_MIN:
            raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)
        topic = _only(request.topics)
        data = _only(topic.partitions)
        known = topic.topic_id == TOPIC_ID if api_version >= TOPIC_IDS_SINCE else topic.topic == METADATA_TOPIC
        if not known or data.partition != 0:
            raise KafkaError(
                ErrorCode.UNKNOWN_TOPIC_ID if api_version >= TOPIC_IDS_SINCE else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            )
        replica_id = request.replica_state.replica_id if api_version >= REPLICA_STATES_SINCE else request.replica_id
        return Fetch(
            replica_id,
            data.current_leader_epoch,
            data.fetch_offset,
            data.last_fetched_epoch,
            data.high_watermark,
            max(0, request.max_wait_ms),
            max(0, min(request.max_bytes, data.partition_max_bytes)),
            data.replica_directory_id,
        )

    def _check_voter(self, voter_id: int) -> None:
        if voter_id not in (NO_REPLICA, self._node_id):  # The request is addressed to another voter.
            raise KafkaError(ErrorCode.INVALID_VOTER_KEY)

    def is_foreign(self, request: Any) -> bool:
        return request.cluster_id is not None and request.cluster_id != self.cluster_id  # It comes from another cluster.

    # Outgoing responses.

    def response(self, request: Any, api_version: int, answer: AnyResponse, records: Sequence[Buffer] = ()) -> KafkaResponse:
        """Build the Kafka response with the fields that `api_version` has. A fetch's `records` are passed on without copying."""
        if isinstance(answer, FetchResponse):
            return self._fetch_response(api_version, answer, records)
        fields = {
            "partition_index": 0,
            "error_code": answer.error,
            "leader_id": answer.leader_id,
            "leader_epoch": answer.epoch,
        }
        messages: Any = (
            begin_quorum_epoch if isinstance(request, begin_quorum_epoch.BeginQuorumEpochRequest) else end_quorum_epoch
        )
        if isinstance(answer, VoteResponse):
            messages = vote
            fields["vote_granted"] = answer.granted
        topic = messages.ResponseTopicData(topic_name=METADATA_TOPIC, partitions=[messages.ResponsePartitionData(**fields)])
        # `messages` is the module of the API. Find its response class, such as `VoteResponse`, but not the imported base class.
        cls = next(value for name, value in vars(messages).items() if name.endswith("Response") and name != "Response")
        endpoints = self._endpoints(messages, answer.leader_id) if api_version >= ENDPOINTS_SINCE else []
        return cls(topics=[topic], node_endpoints=endpoints)  # type: ignore[no-any-return]

    def _fetch_response(self, api_version: int, response: FetchResponse, records: Sequence[Buffer]) -> KafkaResponse:
        data = fetch.PartitionData(
            partition_index=0,
            error_code=response.error,
            high_watermark=response.high_watermark,
            last_stable_offset=response.high_watermark,
            log_start_offset=response.log_start_offset,
            current_leader=fetch.LeaderIdAndEpoch(leader_id=response.leader_id, leader_epoch=response.epoch),
            aborted_transactions=None,
            records=list(records) or b"",
        )
        if response.diverging is not None:
            data.diverging_epoch = fetch.EpochEndOffset(epoch=response.diverging.epoch, end_offset=response.diverging.end_offset)
        if response.snapshot is not None:
            data.snapshot_id = fetch.SnapshotId(end_offset=response.snapshot.end_offset, epoch=response.snapshot.epoch)
        topic = fetch.FetchableTopicResponse(topic=METADATA_TOPIC, topic_id=TOPIC_ID, partitions=[data])
        endpoints = self._endpoints(fetch, response.leader_id) if api_version >= FETCH_ENDPOINTS_SINCE else []
        return fetch.FetchResponse(responses=[topic], node_endpoints=endpoints)

    def _endpoints(self, messages: Any, leader_id: int) -> list[Any]:
        if leader_id not in self._addresses:
            return []
        host, port = self._addresses[leader_id]
        return [messages.NodeEndpoint(node_id=leader_id, host=host, port=port)]

    # Snapshots.

    def snapshot_request(self, snapshot: EpochEnd, epoch: int, position: int, max_bytes: int) -> KafkaRequest:
        data = fetch_snapshot.PartitionSnapshot(
            partition=0,
            current_leader_epoch=epoch,
            snapshot_id=fetch_snapshot.SnapshotId(end_offset=snapshot.end_offset, epoch=snapshot.epoch),
            position=position,
            replica_directory_id=self._directory_id,
        )
        topic = fetch_snapshot.TopicSnapshot(name=METADATA_TOPIC, partitions=[data])
        return fetch_snapshot.FetchSnapshotRequest(
            cluster_id=self.cluster_id, replica_id=self._node_id, max_bytes=max_bytes, topics=[topic]
        )


def refusal(request: Any, code: ErrorCode) -> KafkaResponse:
    if isinstance(request, fetch.FetchRequest):
        return fetch.FetchResponse(error_code=code)
    if isinstance(request, vote.VoteRequest):
        return vote.VoteResponse(error_code=code)
    if isinstance(request, begin_quorum_epoch.BeginQuorumEpochRequest):
        return begin_quorum_epoch.BeginQuorumEpochResponse(error_code=code)
    if isinstance(request, end_quorum_epoch.EndQuorumEpochRequest):
        return end_quorum_epoch.EndQuorumEpochResponse(error_code=code)
    return fetch_snapshot.FetchSnapshotResponse(error_code=code)


def _only(items: Sequence[Any]) -> Any:
    if len(items) != 1:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"one partition is expected, there are {len(items)}")
    return items[0]


def _partition(request: Any) -> Any:
    """Return the only partition of a quorum request. Raises KafkaError unless it is the metadata partition."""
    topic = _only(request.topics)
    data = _only(topic.partitions)
    if topic.topic_name != METADATA_TOPIC or data.partition_index != 0:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"the quorum has only partition 0 of {METADATA_TOPIC}")
    return data
