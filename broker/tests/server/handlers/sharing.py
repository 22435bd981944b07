"""Helpers for share group tests: a member on a connection without a socket, and a fake coordinator with delayable responses."""

from collections.abc import Callable, Collection
from typing import Any

from tinykraft.share.ports import NO_STATE, UNSET, OnState, Outcomes, SharePartitionKey, ShareState, TopicPartition
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import incremental_alter_configs as configs
from tinykraft_wire.protocol.messages.share_acknowledge import (
    AcknowledgementBatch,
    AcknowledgePartition,
    AcknowledgeTopic,
    AcknowledgeType,
    ShareAcknowledgeRequest,
)
from tinykraft_wire.protocol.messages.share_fetch import FetchPartition, FetchTopic, ShareFetchRequest

from ..guarded import User
from ..world import Node, codes

GAP, ACCEPT, RELEASE, REJECT, RENEW = AcknowledgeType
GROUP_RESOURCE = 32
# First offset, last offset, and the types.
Ack = tuple[int, ...]


class Coordinator:
    """A `Persister` that keeps only the start offset. While `is_slow`, its responses wait for `answer`."""

    def __init__(self, node: Node) -> None:
        self._clock = node.clock
        self.state_epoch, self.error, self.is_slow = 1, ErrorCode.NONE, False
        self.starts: dict[SharePartitionKey, int] = {}
        self.written: list[ShareState] = []
        self._waiting: list[Callable[[], None]] = []
        node.services.persister = self

    def read(self, key: SharePartitionKey, leader_epoch: int, done: OnState) -> None:
        stored = ShareState(self.state_epoch, leader_epoch, self.starts.get(key, UNSET), 0, ())
        self._later(lambda: done(self.error, NO_STATE if self.error else stored))

    def summarize(self, group_id: str, places: Collection[TopicPartition], done: Callable[[Outcomes], None]) -> None:
        self._later(lambda: done(dict.fromkeys(places, (self.error, NO_STATE))))

    def write(self, key: SharePartitionKey, change: ShareState, done: Callable[[ErrorCode], None]) -> None:
        def store() -> None:
            if not self.error:
                self.starts[key] = change.start_offset
                self.written.append(change)
            done(self.error)

        self._later(store)

    def _later(self, answer: Callable[[], None]) -> None:
        if self.is_slow:
            self._waiting.append(answer)
        else:
            self._clock.call_soon(answer)

    def answer(self, error: ErrorCode = ErrorCode.NONE) -> None:
        assert self._waiting, "nothing was asked"
        waiting, self._waiting, self.is_slow, self.error = self._waiting, [], False, error
        for respond in waiting:
            respond()
        self.error = ErrorCode.NONE


def configure(node: Node, **settings: object) -> None:
    """Set the `share.*` settings of the group g."""
    changes = [
        configs.AlterableConfig(name=f"share.{name.replace('_', '.')}", value=str(value)) for name, value in settings.items()
    ]
    resource = configs.AlterConfigsResource(resource_type=GROUP_RESOURCE, resource_name="g", configs=changes)
    response = node.ask(configs.IncrementalAlterConfigsRequest(resources=[resource]))
    assert codes(response.responses) == ["NONE"], response


def _batches(acks: tuple[Ack, ...]) -> list[AcknowledgementBatch]:
    return [AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=types) for first, last, *types in acks]


def partitions(response: Any) -> list[Any]:
    return [data for topic in response.responses for data in topic.partitions]


def acquired(response: Any) -> list[tuple[int, int, int]]:
    assert response.error_code == ErrorCode.NONE, response
    return [
        (span.first_offset, span.last_offset, span.delivery_count)
        for data in partitions(response)
        for span in data.acquired_records
    ]


class Member(User):
    """A member of the group g that consumes partitions of the topic t, and acknowledges records of the first of them."""

    def __init__(self, node: Node, member_id: str = "a", indexes: tuple[int, ...] = (0,)) -> None:
        super().__init__(node)
        self.member_id, self.indexes, self.topic_id, self.epoch = member_id, indexes, node.topic_id("t"), 0

    def _fields(self) -> dict[str, Any]:
        self.epoch += 1
        return {"group_id": "g", "member_id": self.member_id, "share_session_epoch": self.epoch - 1}

    def fetch_request(self, *acks: Ack, **fields: Any) -> ShareFetchRequest:
        named = [FetchPartition(partition_index=index) for index in self.indexes]
        named[0].acknowledgement_batches = _batches(acks)
        usual = {"max_wait_ms": 500, "min_bytes": 1, "max_records": 500, "batch_size": 500}
        return ShareFetchRequest(
            **usual | {"topics": [FetchTopic(topic_id=self.topic_id, partitions=named)]} | self._fields() | fields
        )

    def acknowledge_request(self, *acks: Ack, **fields: Any) -> ShareAcknowledgeRequest:
        named = [AcknowledgePartition(partition_index=self.indexes[0], acknowledgement_batches=_batches(acks))]
        return ShareAcknowledgeRequest(
            **{"topics": [AcknowledgeTopic(topic_id=self.topic_id, partitions=named)]} | self._fields() | fields
        )

    def fetch(self, *acks: Ack, **fields: Any) -> Any:
        return self.ask(self.fetch_request(*acks, **fields), 2)

    def acknowledge(self, *acks: Ack, **fields: Any) -> str:
        """Send a ShareAcknowledge, and return the name of its error code."""
        response = self.ask(self.acknowledge_request(*acks, **fields), 2)
        return codes([response] if response.error_code else partitions(response))[0]

    def wait(self, *acks: Ack, **fields: Any) -> None:
        """Begin a fetch that finds nothing."""
        self.send(self.fetch_request(*acks, **{"max_wait_ms": 100_000} | fields), 2)
        self.node.pass_time(5)
        assert not self.transport.written, "it does not wait"

    def woken(self) -> Any:
        """Return the response to the fetch from `wait`, which must arrive at once."""
        self.node.pass_time(5)
        assert self.transport.written, "it still waits"
        return self.answer(ShareFetchRequest(), 2)
