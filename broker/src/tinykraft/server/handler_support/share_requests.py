"""The code that ShareFetch and ShareAcknowledge have in common: validation, permissions, acknowledgements and leader hints.

Members of a share group (KIP-932) acknowledge records one by one: they accept, release or reject each, or renew its lock. The
acknowledgements of a partition succeed or fail together, and are answered when they are stored, as in Kafka's ``KafkaApis``.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import (
    FINAL_EPOCH,
    AcknowledgementBatch,
    AcknowledgeType,
    LeaderIdAndEpoch,
    NodeEndpoint,
    ShareAcknowledgeRequest,
)
from tinykraft_wire.protocol.messages.share_fetch import ShareFetchRequest

from tinykraft.authorizer.port import READ_GROUP, READ_TOPIC
from tinykraft.group.share.heartbeat import MEMBER_ID_MAX
from tinykraft.metadata.features import why_no_share_groups
from tinykraft.server.services import BrokerServices, RequestContext
from tinykraft.share.ports import SharePartitionKey
from tinykraft.share.sessions import PARTITIONS_MAX, ShareSession

# The limit for one request. A member holds at most 10,000 records of a partition, and adjacent records share a batch.
ACKNOWLEDGEMENT_BATCHES_MAX = 20_000
# A large request yields to the event loop after this much work. An acknowledge type counts 1, and a partition 20.
WORK_PER_STEP, WORK_OF_PARTITION = 2_000, 20
Named = Mapping[SharePartitionKey, Sequence[AcknowledgementBatch]]  # The acknowledgements of each partition in a request.
Outcomes = dict[SharePartitionKey, KafkaError | None]


class ShareRequest:
    """A validated ShareFetch or ShareAcknowledge request. Raises KafkaError if the whole request is rejected."""

    def __init__(
        self, request: ShareFetchRequest | ShareAcknowledgeRequest, context: RequestContext, broker: BrokerServices
    ) -> None:
        if why := why_no_share_groups(broker.metadata.image):
            raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, why)
        if request.group_id is None:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "Invalid group id in the request.")
        broker.authorizer.check(context, READ_GROUP, request.group_id)
        if not request.member_id or len(request.member_id) > MEMBER_ID_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "Invalid member id in the request.")
        if sum(len(topic.partitions) for topic in request.topics) > PARTITIONS_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"a request names at most {PARTITIONS_MAX} partitions")
        self.group_id, self.member_id = request.group_id, request.member_id
        self._request, self._context, self._broker = request, context, broker
        self.named: dict[SharePartitionKey, list[AcknowledgementBatch]] = {}
        for topic in request.topics:
            for partition in topic.partitions:
                key = SharePartitionKey(self.group_id, topic.topic_id, partition.partition_index)
                self.named[key] = partition.acknowledgement_batches  # As in Kafka, the last entry of a partition counts.
        if sum(map(len, self.named.values())) > ACKNOWLEDGEMENT_BATCHES_MAX:
            why = f"a request has at most {ACKNOWLEDGEMENT_BATCHES_MAX} batches of acknowledgements"
            raise KafkaError(ErrorCode.INVALID_REQUEST, why)
        # By topic, whether the client may read it.
        self._may_read: dict[str, bool] = {}

    @property
    def lock_ms(self) -> int:
        lock_ms: int = self._broker.share_partitions.config_of(self.group_id).value("share.record.lock.duration.ms")
        return lock_ms

    def topic_of(self, key: SharePartitionKey) -> str:
        """Return the topic's name. Raises KafkaError unless the partition exists and the client may read it now."""
        image = self._broker.metadata.image
        topic = image.names_by_id.get(key.topic_id)
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID)
        if self._broker.authorizer.is_enabled:
            # A denial is cached, so that the authorizer counts it only once.
            self._may_read[topic] = self._may_read.get(topic, True) and self._broker.authorizer.allows(
                self._context, READ_TOPIC, topic
            )
            if not self._may_read[topic]:
                raise READ_TOPIC.denial()
        if key.partition not in image.topics[topic].partitions:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return topic

    def acknowledge(self, session: ShareSession, named: Named, done: Callable[[Outcomes], None]) -> None:
        """Store the acknowledgements, end the session on its final epoch, and pass each partition's outcome to `done`."""
        steps = self._acknowledge(session, named, done)
        # Run the first step now. None means that the generator has yielded, so the rest runs in the background.
        if next(steps, steps) is None:
            self._broker.slices.add(steps)

    def _acknowledge(self, session: ShareSession, named: Named, done: Callable[[Outcomes], None]) -> Iterator[None]:
        manager = self._broker.share_partitions
        outcomes: Outcomes = dict.fromkeys(named)
        # The extra count is for the loop below, so that `done` is not called before the loop ends.
        unsettled = len(named) + 1
        has_valid = False

        def settle(key: SharePartitionKey | None, error: KafkaError | None) -> None:
            nonlocal unsettled
            if key is not None:
                outcomes[key] = error
            unsettled -= 1
            if not unsettled:
                # Kafka confirms a partition without acknowledgements only if another one has valid ones.
                done(outcomes if has_valid else {key: error for key, error in outcomes.items() if error is not None})

        work = 0
        for key, batches in named.items():
            if work >= WORK_PER_STEP:
                work = 0
                yield
            work += WORK_OF_PARTITION + sum(len(batch.acknowledge_types) for batch in batches)
            try:
                if key.topic_id in self._broker.metadata.image.names_by_id:  # UNKNOWN_TOPIC_ID takes precedence.
                    _validate(batches, may_renew=self._request.is_renew_ack)
                topic = self.topic_of(key)
                if batches:
                    has_valid = True
                    manager.acknowledge(key, topic, self.member_id, batches, partial(settle, key))
                else:
                    settle(key, None)
            except KafkaError as error:
                settle(key, error)
        if self._request.share_session_epoch == FINAL_EPOCH and session in manager.sessions:
            manager.end_session(session)
        settle(None, None)

    def leader_hint(self, key: SharePartitionKey, *errors: KafkaError | None) -> LeaderIdAndEpoch | None:
        """Return the partition's current leader if one of the errors is NOT_LEADER_OR_FOLLOWER (KIP-951)."""
        if not any(error is not None and error.code is ErrorCode.NOT_LEADER_OR_FOLLOWER for error in errors):
            return None
        leader_id, leader_epoch = self._broker.leader_of(self._broker.replicas.name_of(key.topic_id) or "", key.partition)
        return LeaderIdAndEpoch(leader_id=leader_id, leader_epoch=leader_epoch)

    def endpoints(self, hints: Iterable[LeaderIdAndEpoch]) -> list[NodeEndpoint]:
        return self._broker.endpoints({hint.leader_id for hint in hints}, self._context.listener_name, NodeEndpoint)


def _validate(batches: Sequence[AcknowledgementBatch], *, may_renew: bool) -> None:
    highest = AcknowledgeType.RENEW if may_renew else AcknowledgeType.REJECT
    before = -1  # The previous batch's last offset.
    for batch in batches:
        first, last, types = batch.first_offset, batch.last_offset, batch.acknowledge_types
        if not before <= first <= last:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"the acknowledged offsets {first} to {last} are out of order")
        if len(types) not in (1, last - first + 1):
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"offsets {first} to {last} need one type, or one each, not {len(types)}")
        if min(types) < 0 or max(types) > highest:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "an acknowledge type is 0 to 3, or 4 in a request with IsRenewAck")
        before = last
