"""Sends a leader's ISR changes to the controller, batched into one AlterPartition request at a time.

A partition has at most one proposal (`PartitionLeader.pending_isr`), which is withdrawn only if the controller has definitely
rejected it. While the outcome is unknown it stays pending, and its members count for the high watermark. This corresponds to
Kafka's ``AlterPartitionManager`` and ``Partition.handleAlterPartitionError``.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Protocol

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.alter_partition import (
    AlterPartitionRequest,
    AlterPartitionResponse,
    BrokerState,
    PartitionData,
    ResponsePartitionData,
    TopicData,
)
from tinykraft_wire.protocol.types import UUID

from tinykraft.clock.port import Clock
from tinykraft.replication.leader_state import NO_BROKER_EPOCH
from tinykraft.replication.partition import Partition

log = logging.getLogger("tinykraft.replication")
VERSION = 3  # Of AlterPartition.
RETRY_MS = 50
# After an error in WITHDRAWN the proposal was definitely not applied, so the committed ISR holds again. After one in ABANDONED it
# is not sent again, but stays pending until new metadata arrives. Any other error is retried.
WITHDRAWN = frozenset({ErrorCode.OPERATION_NOT_ATTEMPTED, ErrorCode.INELIGIBLE_REPLICA, ErrorCode.INVALID_REQUEST})
ABANDONED = frozenset(
    {
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.INVALID_UPDATE_VERSION,
        ErrorCode.NEW_LEADER_ELECTED,
    }
)
Key = tuple[UUID, int]


class ControllerChannel(Protocol):
    """The connection to the active controller, on this node or another."""

    def submit(self, request: Request, version: int, on_done: Callable[[Any], None]) -> None:
        """Send a request and call `on_done(response)` exactly once. A failure of the whole request is in its `error_code`."""


class IsrUpdates:
    """The queue of ISR proposals. `own_epoch` returns our broker epoch; `on_settled` reports each decided proposal."""

    def __init__(
        self,
        node_id: int,
        clock: Clock,
        controller: ControllerChannel,
        own_epoch: Callable[[], int],
        on_settled: Callable[[Partition], None],
    ) -> None:
        self._node_id = node_id
        self._clock = clock
        self._controller = controller
        self._own_epoch = own_epoch
        self._on_settled = on_settled
        self._wanted: dict[Key, Partition] = {}  # The proposals to send next, by topic id and partition index.
        self._sent: Mapping[Key, tuple[Partition, int]] = {}  # Those in flight, with their leader epoch.
        self._scheduled = False

    def propose(self, partition: Partition, isr: tuple[int, ...]) -> None:
        """Make `isr` the partition's pending ISR. It is sent with other proposals after this turn of the event loop."""
        assert partition.leader is not None
        partition.leader.pending_isr = isr
        log.info("%s requests the ISR %s instead of %s", partition, list(isr), list(partition.leader.isr))
        self._wanted[partition.topic_id, partition.index] = partition
        self._schedule()

    def _schedule(self, delay_ms: int = 0) -> None:
        if not self._scheduled and not self._sent and self._wanted:
            self._scheduled = True
            self._clock.call_at(self._clock.monotonic_ms() + delay_ms, self._send)

    def _send(self) -> None:
        self._scheduled = False
        wanted, self._wanted = self._wanted, {}
        topics: dict[UUID, TopicData] = {}
        sent = {}
        for (topic_id, index), partition in wanted.items():
            leader = partition.leader
            if leader is None or leader.pending_isr is None:
                continue
            sent[topic_id, index] = (partition, partition.leader_epoch)
            data = PartitionData(
                partition_index=index,
                leader_epoch=partition.leader_epoch,
                new_isr_with_epochs=[self._member(partition, replica) for replica in leader.pending_isr],
                partition_epoch=leader.image.partition_epoch,
            )
            topics.setdefault(topic_id, TopicData(topic_id=topic_id)).partitions.append(data)
        if not sent:
            return
        self._sent = sent
        request = AlterPartitionRequest(broker_id=self._node_id, broker_epoch=self._own_epoch(), topics=list(topics.values()))
        self._controller.submit(request, VERSION, self._on_response)

    def _member(self, partition: Partition, replica: int) -> BrokerState:
        assert partition.leader is not None
        if replica == self._node_id:
            return BrokerState(broker_id=replica, broker_epoch=self._own_epoch())
        follower = partition.leader.followers.get(replica)
        return BrokerState(broker_id=replica, broker_epoch=follower.broker_epoch if follower is not None else NO_BROKER_EPOCH)

    def _on_response(self, response: AlterPartitionResponse) -> None:
        """Apply the controller's decisions, and queue undecided proposals again. Those of an earlier leader epoch are ignored."""
        sent, self._sent = self._sent, {}
        responses = {(topic.topic_id, data.partition_index): data for topic in response.topics for data in topic.partitions}
        failed = response.error_code != ErrorCode.NONE
        again = False
        for key, (partition, epoch) in sent.items():
            leader = partition.leader
            if leader is None or partition.leader_epoch != epoch:
                continue
            result = responses.get(key)
            if failed or result is None or not self._settle(partition, result):
                again = True
                if leader.pending_isr is not None:
                    self._wanted[key] = partition
        self._schedule(RETRY_MS if again else 0)

    def _settle(self, partition: Partition, response: ResponsePartitionData) -> bool:
        """Apply one partition's response. Return False if the proposal must be sent again."""
        leader = partition.leader
        assert leader is not None
        code = error_of(response.error_code)
        if code is ErrorCode.NONE:
            # The response lacks the eligible leader replicas (ELR). Until metadata arrives, assume that all who left the ISR are.
            elr = leader.image.elr
            if response.partition_epoch > leader.image.partition_epoch:
                elr = tuple(replica for replica in (*elr, *leader.isr) if replica not in response.isr)
            image = replace(leader.image, isr=tuple(response.isr), elr=elr, partition_epoch=response.partition_epoch)
            if leader.settle(image):  # True if this state is newer than the one that the leader has.
                self._on_settled(partition)
        elif code in WITHDRAWN:
            log.info("the controller rejected the ISR of %s: %s", partition, code.name)
            leader.withdraw()
            # Apache Kafka's controller rejects an ISR without its leader as invalid, so stop proposing one to give up leadership.
            leader.may_hand_over = leader.may_hand_over and code is not ErrorCode.INVALID_REQUEST
            self._on_settled(partition)
        elif code in ABANDONED:
            log.info("the requested ISR of %s is outdated, waiting for metadata: %s", partition, code.name)
        else:
            return False
        return True
