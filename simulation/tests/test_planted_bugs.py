"""Tests that the simulation detects bugs in a single broker.

Each function monkeypatches ("plants") the bug that it is named after. The test then runs a fault script that triggers the bug,
and expects one of the simulation's general invariants to fail.

The patterns quote the simulation's messages, in which "stands at" means "is at offset".
"""

from collections.abc import Callable
from typing import Any

import pytest
from tinykraft.clock.slices import finish
from tinykraft.controller.manager import DECISIONS
from tinykraft.core import Result
from tinykraft.log.open_files import LogFile
from tinykraft.log.partition_log import AppendInfo, PartitionLog
from tinykraft.log.producer_state import ProducerState
from tinykraft.log.segment import Segment
from tinykraft.node.coordinator_log import NodeCoordinatorLog
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.producing.refusals import Refusals
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse
from tinykraft_wire.record.batch import read_header

from .biting import Plant, assert_found, with_seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
LATE_MS = 30
METADATA_DIRECTORY = "__cluster_metadata"


def acknowledged_before_it_is_written(patch: pytest.MonkeyPatch) -> None:
    """The broker acknowledges a batch at once, and appends it only LATE_MS later."""
    append = ReplicaManager.append

    def append_later(
        self: ReplicaManager, partition: Any, batch: Any, required_acks: int, guard: Any = None, **_: Any
    ) -> AppendInfo:
        batch_copy, header, end_offset = bytes(batch), read_header(batch), partition.log.log_end_offset

        def append_now() -> None:
            append(self, partition, batch_copy, required_acks, guard)

        self._clock.call_at(self._clock.monotonic_ms() + LATE_MS, append_now)
        return AppendInfo(end_offset, end_offset + header.last_offset_delta, log_append_time_ms=-1)

    patch.setattr(ReplicaManager, "append", append_later)


def torn_tail_stays(patch: pytest.MonkeyPatch) -> None:
    """Recovery after a crash does not truncate a half-written batch at the end of a segment."""
    recover = Segment.recover_in_steps

    def recover_without_truncating(self: Segment, *arguments: Any) -> Any:
        yield  # The replaced function is a generator that works in steps.
        with pytest.MonkeyPatch.context() as inner:
            inner.setattr(LogFile, "truncate", lambda file, size: None)
            return finish(recover(self, *arguments))  # `finish` runs all steps at once.

    patch.setattr(Segment, "recover_in_steps", recover_without_truncating)


def producers_are_forgotten(patch: pytest.MonkeyPatch) -> None:
    """A restart loads no producer state, so a retried batch is stored twice."""

    def load_no_producers(*arguments: Any, **options: Any) -> Any:
        yield  # The replaced function is a generator that works in steps.
        return ProducerState(), False  # False: no snapshot was deleted.

    patch.setattr("tinykraft.log.recovery.load_producers_in_steps", load_no_producers)


def commit_answered_before_it_is_written(patch: pytest.MonkeyPatch) -> None:
    """The group coordinator confirms an offset commit at once, and appends its record only LATE_MS later."""
    append = NodeCoordinatorLog.append

    def append_later(self: NodeCoordinatorLog, partition: int, *rest: Any) -> int:
        clock = self._replicas._clock
        clock.call_at(clock.monotonic_ms() + LATE_MS, lambda: append(self, partition, *rest))
        return self.uncommitted(partition).stop  # The log end offset, which the batch would get.

    patch.setattr(NodeCoordinatorLog, "append", append_later)


def metadata_answered_before_it_is_durable(patch: pytest.MonkeyPatch) -> None:
    """The metadata log is never fsynced, so a power cut undoes confirmed changes of topics."""
    without_fsync(patch, lambda log: METADATA_DIRECTORY in log.directory)


def recovery_point_without_fsync(patch: pytest.MonkeyPatch) -> None:
    """A partition's recovery point, the offset up to which its log counts as durable, advances without an fsync."""
    without_fsync(patch, lambda log: METADATA_DIRECTORY not in log.directory)


def without_fsync(patch: pytest.MonkeyPatch, is_affected: Callable[[PartitionLog], bool]) -> None:
    """Make the logs that `is_affected` selects report themselves as durable without an fsync."""
    flush = PartitionLog.flush_soon

    def skip_flush(self: PartitionLog, done: Callable[[OSError | None], None]) -> None:
        if not is_affected(self):
            flush(self, done)
            return
        claim_durable(self, self.log_end_offset)
        done(None)

    patch.setattr(PartitionLog, "flush_soon", skip_flush)


def claim_durable(log: PartitionLog, end_offset: int) -> None:
    log.durability.persisted_end_offset = log.durability.recovery_point = end_offset


def clean_marker_without_fsync(patch: pytest.MonkeyPatch) -> None:
    """A clean shutdown writes its marker file without fsyncing the logs, so the next start trusts data that may be lost."""
    patch.setattr(SimulatedStorage, "fsync_all", lambda self, paths: None)


def committed_offsets_are_not_read_again(patch: pytest.MonkeyPatch) -> None:
    """After a restart the group coordinator loads nothing from its log."""
    patch.setattr(NodeCoordinatorLog, "read_batches", lambda self, partition: iter(()))


def high_watermark_stands_still(patch: pytest.MonkeyPatch) -> None:
    """The high watermark never advances, so consumers never see new records."""
    patch.setattr("tinykraft.replication.partition.Partition.advance", lambda self, now_ms: False)


def deleted_topics_come_back(patch: pytest.MonkeyPatch) -> None:
    """The controller confirms a deletion without deleting the topic."""

    def deletes_nothing(request: DeleteTopicsRequest, context: Any) -> Any:
        results = [DeletableTopicResult(name="", topic_id=topic.topic_id) for topic in request.topics]
        return Result(DeleteTopicsResponse(responses=results))

    decisions: dict[Any, Any] = DECISIONS  # The controller's table: request type -> (handler, error response builder).
    _, refuse = decisions[DeleteTopicsRequest]
    patch.setitem(decisions, DeleteTopicsRequest, (deletes_nothing, refuse))


# Each bug, the fault script that triggers it, and a pattern for the expected violation.
def a_refused_first_batch_is_overtaken(patch: pytest.MonkeyPatch) -> None:
    """A partition stores any batch of a producer that it does not know, as in Apache Kafka 4.4."""
    patch.setattr(Refusals, "check_unknown_producer", lambda *arguments: None)


BUGS = [
    (acknowledged_before_it_is_written, "broker-dies-after-answering", "offset|stood at|high watermark"),
    (torn_tail_stays, "broker-dies-within-a-write", "is damaged|stood at|asked|has not got|high watermark|stands at"),
    (producers_are_forgotten, "broker-dies-before-answering", "and again at"),
    (a_refused_first_batch_is_overtaken, "disk-is-full-for-a-first-batch", "counts as delivered, and is not before"),
    (commit_answered_before_it_is_written, "broker-dies-after-answering", "group .* stands at"),
    (
        metadata_answered_before_it_is_durable,
        "power-fails",
        "was made, and is gone|was set to|partitions, .* were made|was deleted|was durable",
    ),
    (recovery_point_without_fsync, "power-fails", "was durable"),
    (clean_marker_without_fsync, "power-fails-after-a-clean-stop", "was durable"),
    (committed_offsets_are_not_read_again, "broker-dies-after-answering", "group .* stands at"),
    (high_watermark_stands_still, "broker-dies-after-answering", "ms after the last fault"),
    (deleted_topics_come_back, "broker-dies-after-answering", "was deleted, and is back"),
]


@pytest.mark.parametrize(("plant", "script", "invariant", "seed"), with_seeds(BUGS))
def test_planted_broker_bug_violates_an_invariant(
    plant: Plant, script: str, invariant: str, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    plant(monkeypatch)
    assert_found(script, seed, invariant)
