"""Helpers for testing the controller's decision functions without Raft: an in-memory cluster, and request builders."""

from collections.abc import Callable, Sequence
from typing import Any

from tinykraft.clock.randomness import Randomness
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.controller.context import DecisionContext
from tinykraft.controller.sessions import BrokerSessions
from tinykraft.core import Result
from tinykraft.metadata.image import MetadataImage
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from tinykraft_wire.protocol.messages.metadata_records import BrokerRegistrationChangeRecord, RegisterBrokerRecord
from tinykraft_wire.protocol.types import UUID

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
Assignments = Sequence[tuple[int, Sequence[int]]]


class Cluster:
    """The state that a decision function sees. All `brokers` are registered; those in `fenced` cannot lead.

    The `image` is the cluster metadata. Broker n has the log directory id 100 + n.
    """

    def __init__(self, brokers: Sequence[int] = (1,), fenced: Sequence[int] = (), **settings: str) -> None:
        self.image = MetadataImage()
        self.config = BrokerConfig(SHIPPED | {name.replace("_", "."): value for name, value in settings.items()})
        self.randomness = Randomness(7)
        self.sessions = BrokerSessions(self.config.broker_session_timeout_ms)
        self.now_ms = 0
        for broker_id in brokers:
            self.replay([RegisterBrokerRecord(broker_id=broker_id, broker_epoch=broker_id, log_dirs=[UUID(int=100 + broker_id)])])
            if broker_id not in fenced:
                self.replay([BrokerRegistrationChangeRecord(broker_id=broker_id, broker_epoch=broker_id, fenced=-1)])

    @property
    def context(self) -> DecisionContext:
        """The read-only view of the state that decision functions get."""
        return DecisionContext(
            self.image, self.image.offset + 1, self.config, self.randomness, self.sessions, CLUSTER_ID, self.now_ms
        )

    def replay(self, records: Sequence[Record]) -> None:
        """Apply metadata records directly."""
        if records:
            self.image = self.image.apply(records, self.image.offset + len(records))

    def decide(self, decide: Callable[[Any, DecisionContext], Result[Record, Any]], request: object) -> Any:
        """Run a decision function, check that it left the image unchanged, replay its records and return its response.

        The records stay in `records`.
        """
        before = self.image
        result = decide(request, self.context)
        assert self.image is before
        self.records = result.records
        self.replay(result.records)
        return result.response


def topic(
    name: str, partitions: int = 1, replication_factor: int = 1, assignments: Assignments = (), **configs: str | None
) -> CreatableTopic:
    """A topic of a CreateTopics request. `topic(name, -1, -1, [(partition, replicas)])` assigns the replicas by hand."""
    return CreatableTopic(
        name=name,
        num_partitions=partitions,
        replication_factor=replication_factor,
        assignments=[
            CreatableReplicaAssignment(partition_index=index, broker_ids=list(brokers)) for index, brokers in assignments
        ],
        configs=[CreatableTopicConfig(name=key.replace("_", "."), value=value) for key, value in configs.items()],
    )


def create(*topics: CreatableTopic, validate_only: bool = False) -> CreateTopicsRequest:
    """Build a CreateTopics request."""
    return CreateTopicsRequest(topics=list(topics), validate_only=validate_only)


def codes(results: Sequence[Any], name: str = "name") -> list[tuple[str, str]]:
    """Return (name, error code name) for every result, sorted by name."""
    return sorted((str(getattr(result, name)), ErrorCode(result.error_code).name) for result in results)


def outcomes(results: Sequence[Any]) -> list[tuple[str, str | None]]:
    """The name of the error code and the message of every result, in their order. "NONE" is success."""
    return [(ErrorCode(result.error_code).name, result.error_message) for result in results]
