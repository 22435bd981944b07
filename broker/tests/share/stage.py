"""Test harness: a share coordinator with a simulated clock and an in-memory log, for the two partitions of the topic t."""

from dataclasses import replace
from typing import Any
from uuid import UUID

from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.coordinator.ports import Done
from tinykraft.metadata.image import MetadataImage, PartitionImage, TopicImage
from tinykraft.share import state_records
from tinykraft.share.coordinator import ShareCoordinator
from tinykraft.share.ports import NO_STATE, UNSET, SharePartitionKey, ShareState, StoredBatch
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from ..coordinator.memory_log import MemoryLog

TOPIC_ID, LEADER_EPOCH = UUID(int=7), 3
KEY, OTHER_KEY, UNKNOWN_KEY = (SharePartitionKey("g", TOPIC_ID, index) for index in range(3))
INITIALIZE, READ, WRITE = ApiKey.INITIALIZE_SHARE_GROUP_STATE, ApiKey.READ_SHARE_GROUP_STATE, ApiKey.WRITE_SHARE_GROUP_STATE
DELETE, SUMMARIZE = ApiKey.DELETE_SHARE_GROUP_STATE, ApiKey.READ_SHARE_GROUP_STATE_SUMMARY


def accepted(*offsets: int) -> list[StoredBatch]:
    return [StoredBatch(offset, offset, 2, 1) for offset in offsets]


class StateLog(MemoryLog):
    """`disk` is the outcome of each fsync, and `starts` has the offsets that the log was trimmed to."""

    def __init__(self) -> None:
        super().__init__()
        self.disk = ErrorCode.NONE
        self.starts: list[int] = []

    def when_durable(self, partition: int, done: Done) -> None:
        done(self.disk)

    def delete_before(self, partition: int, offset: int) -> None:
        self.starts.append(offset)


class Stage:
    """The coordinator under test. Keyword arguments are its settings, without the prefix `share.coordinator.`."""

    def __init__(self, **settings: int) -> None:
        self.clock, self.log = SimulatedClock(), StateLog()
        topic = TopicImage("t", TOPIC_ID, {index: PartitionImage((), (), 1, LEADER_EPOCH, 0) for index in (0, 1)})
        self.image = MetadataImage(topics={"t": topic}, names_by_id={TOPIC_ID: "t"})
        named = {f"share.coordinator.{name.replace('_', '.')}": str(value) for name, value in settings.items()}
        self.coordinator = ShareCoordinator(BrokerConfig(SHIPPED | named), self.log, Slices(self.clock), lambda: self.image)
        self.elect()

    def run(self, milliseconds: int = 0) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def elect(self) -> None:
        self.coordinator.runtime.on_elected(0, 0)
        self.run()

    def delete_topic(self) -> None:
        before, self.image = self.image, replace(self.image, topics={}, names_by_id={})
        self.coordinator.follow(before, self.image)
        self.run()

    def ask(self, api_key: int, key: SharePartitionKey = KEY, **fields: Any) -> Any:
        """The state in the response, the name of its error, or None while there is no response. Other fields are unset."""
        responses: list[ShareState | str] = []
        given = ShareState(UNSET, UNSET, UNSET, UNSET, ())._replace(**fields)
        try:
            self.coordinator.run(api_key, key, given, lambda code, state: responses.append(code.name if code else state))
        except KafkaError as error:
            return error.code.name
        return responses[0] if responses else None

    def change(self, api_key: int, key: SharePartitionKey = KEY, **fields: Any) -> None:
        assert self.ask(api_key, key, **fields) == NO_STATE

    @property
    def values(self) -> list[Any]:
        return [state_records.decode(*record)[1] for batch in self.log.batches for record in batch]

    @property
    def written(self) -> str:
        """A letter for each record in the log: S for a snapshot, U for an update and T for a tombstone."""
        return "".join("T" if value is None else type(value).__name__[len("Share")] for value in self.values)
