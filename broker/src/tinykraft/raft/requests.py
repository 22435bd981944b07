"""Receives the quorum requests of other nodes from the controller listener, and passes them to the Raft core.

The core (`RaftCore`) is the state machine without I/O, and `Wire` converts between its messages and Kafka's. Every `handle_*`
method responds through `context.respond`, at once or later. A request is rejected if it comes from another cluster
(INCONSISTENT_CLUSTER_ID), is meant for another voter (INVALID_VOTER_KEY), or is one that only voters may send and comes from
outside a quorum whose voters are fixed in the configuration (INCONSISTENT_VOTER_SET).
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

from tinykraft_wire.client.exchange import Outcome, RequestFailed
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.messages import describe_quorum as quorum
from tinykraft_wire.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from tinykraft_wire.protocol.messages.end_quorum_epoch import EndQuorumEpochRequest
from tinykraft_wire.protocol.messages.fetch import FetchRequest
from tinykraft_wire.protocol.messages.fetch_snapshot import FetchSnapshotRequest
from tinykraft_wire.protocol.messages.update_raft_voter import CurrentLeader, UpdateRaftVoterRequest, UpdateRaftVoterResponse
from tinykraft_wire.protocol.messages.vote import VoteRequest

from tinykraft.clock.port import Clock
from tinykraft.log.log_manager import METADATA_TOPIC
from tinykraft.raft import snapshot_transfer, wire
from tinykraft.raft.core import RaftCore
from tinykraft.raft.endpoints import AddressBook
from tinykraft.raft.leader_state import UNKNOWN, Progress
from tinykraft.raft.messages import AnyResponse, BeginEpoch, EndEpoch, Fetch, Request, Vote
from tinykraft.raft.peers import Peers
from tinykraft.raft.quorum_log import QuorumLog
from tinykraft.raft.second_cluster import SecondCluster
from tinykraft.raft.settings import QuorumSettings
from tinykraft.raft.voter_changes import VoterChanges
from tinykraft.raft.voter_set import NO_DIRECTORY
from tinykraft.raft.wire import Wire
from tinykraft.storage.port import Buffer

# The first version of DescribeQuorum whose response has directory ids and the voters' endpoints.
NODES_SINCE = 2


class QuorumRequestContext(Protocol):
    @property
    def api_version(self) -> int: ...

    def respond(self, response: Response, /) -> None:
        """Send the response. This is called once for each request."""

    def mark_as_peer(self, node_id: int, /) -> None:
        """Note that the connection belongs to this node of the cluster."""


class Requests:
    """The base class of `RaftDriver` with its request handlers. `on_observed` has the driver carry out what the core decided."""

    address_book: AddressBook  # `RaftDriver` sets these three attributes.
    voter_changes: VoterChanges
    _second_cluster: SecondCluster

    def __init__(
        self,
        core: RaftCore,
        wire_: Wire,
        quorum_log: QuorumLog,
        peers: Peers,
        *,
        clock: Clock,
        settings: QuorumSettings,
        addresses: Mapping[int, tuple[str, int]],
        on_observed: Callable[[], None],
    ) -> None:
        self.core = core
        self.wire = wire_
        self.quorum_log = quorum_log
        self.peers = peers
        self.clock = clock
        self.settings = settings
        self.addresses = addresses
        self._on_observed = on_observed
        self._tokens = 0  # The last token that was handed out.
        # The requests that await a response, by the token under which the core knows them.
        self._asked: dict[int, tuple[Any, QuorumRequestContext]] = {}

    def handle_vote(self, request: VoteRequest, context: QuorumRequestContext) -> None:
        self._pass_to_core(request, context)

    def handle_begin_quorum_epoch(self, request: BeginQuorumEpochRequest, context: QuorumRequestContext) -> None:
        self._pass_to_core(request, context)

    def handle_end_quorum_epoch(self, request: EndQuorumEpochRequest, context: QuorumRequestContext) -> None:
        self._pass_to_core(request, context)

    def handle_fetch(self, request: FetchRequest, context: QuorumRequestContext) -> None:
        self._pass_to_core(request, context)

    def _pass_to_core(self, request: Any, context: QuorumRequestContext) -> None:
        """Convert a request to the core's message and pass it on with a token, which the core's `Reply` will carry."""
        try:
            if self.wire.is_foreign(request):
                raise KafkaError(ErrorCode.INCONSISTENT_CLUSTER_ID)
            asked = self.wire.asked_by(request, context.api_version)
        except KafkaError as error:
            context.respond(wire.refusal(request, error.code))
            return
        now = self.clock.monotonic_ms()
        if (
            isinstance(asked, Vote | BeginEpoch)
            and (request.cluster_id, request.voter_id) == (self.wire.cluster_id, self.core.node_id)
            and self._second_cluster.observe(asked, now)
        ):
            context.respond(wire.refusal(request, ErrorCode.INVALID_VOTER_KEY))
            return
        asker = _asker(asked)
        # The sender is a cluster node if it is another voter, or fetches with a node id (not negative) other than ours.
        if asker in self.core.peers or (isinstance(asked, Fetch) and 0 <= asker != self.core.node_id):
            context.mark_as_peer(asker)
        self._tokens += 1
        token = self._tokens
        self._asked[token] = request, context
        if isinstance(asked, Vote):
            self.core.observe_vote(token, asked, now)
        elif isinstance(asked, BeginEpoch):
            self.core.observe_begin_epoch(token, asked, now)
        elif isinstance(asked, EndEpoch):
            self.core.observe_end_epoch(token, asked, now)
        else:
            assert isinstance(asked, Fetch)
            self.core.observe_fetch(token, asked, now)
        if isinstance(asked, BeginEpoch | EndEpoch) and (asker, asked.epoch) == (self.core.leader_id, self.core.epoch):
            self.address_book.set_leader(asker, self.wire.leader_address(request, asker))
        self._on_observed()

    def reply(self, token: int, answer: AnyResponse, records: Sequence[Buffer]) -> None:
        request, context = self._asked.pop(token)
        context.respond(self.wire.response(request, context.api_version, answer, records))

    def refuse(self, token: int, code: ErrorCode) -> None:
        """Fail the request with this token, with a top-level error code."""
        request, context = self._asked.pop(token)
        context.respond(wire.refusal(request, code))

    def handle_fetch_snapshot(self, request: FetchSnapshotRequest, context: QuorumRequestContext) -> None:
        if self.wire.is_foreign(request):
            context.respond(wire.refusal(request, ErrorCode.INCONSISTENT_CLUSTER_ID))
            return
        context.respond(snapshot_transfer.give(request, self.core, self.quorum_log, self.clock.monotonic_ms()))

    def handle_update_raft_voter(self, request: UpdateRaftVoterRequest, context: QuorumRequestContext) -> None:
        code = self.voter_changes.handle_update(request)
        host, port = self.addresses.get(self.core.leader_id, ("", 0))
        leader = CurrentLeader(leader_id=self.core.leader_id, leader_epoch=self.core.epoch, host=host, port=port)
        context.respond(UpdateRaftVoterResponse(error_code=code, current_leader=leader))

    def handle_describe_quorum(
        self, request: quorum.DescribeQuorumRequest, context: QuorumRequestContext, *, relay: bool
    ) -> None:
        """Report every replica's progress. Only the leader knows it, so with `relay` another node forwards the request there."""
        leader_id = self.core.leader_id
        if relay and self.core.leader is None and leader_id in self.addresses:  # `leader` is None unless this node leads.
            self.peers.ask(
                leader_id, request, self.settings.request_timeout_ms, lambda outcome: self._send_description(outcome, context)
            )
            return
        topics = []
        for topic in request.topics:
            # Kafka knows only a request for the one partition of the metadata log, and nothing beside it.
            known = topic.topic_name == METADATA_TOPIC and len(request.topics) == len(topic.partitions) == 1
            partitions = [self._describe(item.partition_index, known=known) for item in topic.partitions]
            topics.append(quorum.ResponseTopicData(topic_name=topic.topic_name, partitions=partitions))
        codes = [data.error_code for topic in topics for data in topic.partitions]
        nodes = self._nodes() if codes and ErrorCode.UNKNOWN_TOPIC_OR_PARTITION not in codes else []
        self._send_description(quorum.DescribeQuorumResponse(error_message=None, topics=topics, nodes=nodes), context)

    @staticmethod
    def _send_description(outcome: Outcome, context: QuorumRequestContext) -> None:
        if isinstance(outcome, RequestFailed):
            outcome = quorum.DescribeQuorumResponse(error_code=ErrorCode.REQUEST_TIMED_OUT, error_message=str(outcome))
        if context.api_version < NODES_SINCE and isinstance(outcome, quorum.DescribeQuorumResponse):
            outcome.nodes = []
            for partition in (data for topic in outcome.topics for data in topic.partitions):
                for replica in (*partition.current_voters, *partition.observers):
                    replica.replica_directory_id = NO_DIRECTORY
        context.respond(outcome)

    def _describe(self, index: int, *, known: bool) -> quorum.ResponsePartitionData:
        core, leader = self.core, self.core.leader
        data = quorum.ResponsePartitionData(
            partition_index=index, error_message=None, leader_id=core.leader_id, leader_epoch=core.epoch, high_watermark=-1
        )
        if not known or index != 0:
            data.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            data.leader_id = data.leader_epoch = 0
            data.high_watermark = 0
        elif leader is None:
            data.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER
        else:
            data.high_watermark = core.high_watermark
            data.current_voters = [self._replica(replica_id, progress) for replica_id, progress in sorted(leader.voters.items())]
            for voter in data.current_voters:
                voter.replica_directory_id = core.voter_set.voters[voter.replica_id].directory_id
            data.observers = [self._replica(replica_id, progress) for replica_id, progress in sorted(leader.observers.items())]
        return data

    def _replica(self, replica_id: int, progress: Progress) -> quorum.ReplicaState:
        """Describe one replica. Monotonic times become wall times, -1 means never, and the leader is always caught up."""
        monotonic, wall = self.clock.monotonic_ms(), self.clock.wall_ms()

        def at(known_ms: int) -> int:
            return UNKNOWN if known_ms == UNKNOWN else wall - (monotonic - known_ms)

        own = replica_id == self.core.node_id
        return quorum.ReplicaState(
            replica_id=replica_id,
            replica_directory_id=progress.directory_id,
            log_end_offset=self.quorum_log.end_offset if own else progress.end_offset,
            last_fetch_timestamp=wall if own else at(progress.last_fetch_ms),
            last_caught_up_timestamp=wall if own else at(progress.last_caught_up_ms),
        )

    def _nodes(self) -> list[quorum.Node]:
        return [
            quorum.Node(
                node_id=node_id,
                listeners=[
                    quorum.Listener(name=endpoint.name, host=endpoint.host, port=endpoint.port) for endpoint in voter.endpoints
                ],
            )
            for node_id, voter in sorted(self.core.voter_set.voters.items())
        ]


def _asker(asked: Request) -> int:
    if isinstance(asked, Vote):
        return asked.candidate_id
    return asked.replica_id if isinstance(asked, Fetch) else asked.leader_id
