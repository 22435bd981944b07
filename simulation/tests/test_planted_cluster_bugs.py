"""Tests that the simulation detects bugs in replication, the quorum, coordinators and compaction.

Each function monkeypatches ("plants") the bug that it is named after. The test then runs a fault script that triggers the bug,
and expects one of the simulation's general invariants to fail.

Two obvious bugs are not planted, because other checks in the broker make them harmless:

- A broker that accepts requests of any leader epoch. A follower's last epoch is still compared with the leader's log, a response
  counts only in the epoch of its request, and the controller also checks broker epochs and members. See
  `a_leader_goes_on_in_the_epoch_before` for a harmful bug with leader epochs.
- A leader that credits a restarted broker with the fetches of its previous process, or "incarnation" (KIP-903). The restarted
  broker leaves the ISR when it registers, and its first fetch reports its true log end. See
  `a_new_incarnation_keeps_the_epoch_of_the_old_one` for a harmful bug with incarnations.

Three of the bugs are imported from `simulation.planted`.
"""

import socket
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from simulation.planted import (
    acknowledged_at_the_log_end_offset,
    elections_take_whoever_is_alive,
    followers_cut_to_their_high_watermark,
)
from tinykraft.controller import brokers, recovery
from tinykraft.controller.manager import DECISIONS
from tinykraft.log.cleaning import Cleaning, DirtyPart
from tinykraft.log.compaction import Compaction, NewestOffsets
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.producer_state import ProducerState
from tinykraft.network import names
from tinykraft.node import failure_detector
from tinykraft.node.coordinator_log import NodeCoordinatorLog
from tinykraft.raft.election_store import ElectionState, ElectionStore
from tinykraft.raft.empty_voter import OtherLogs
from tinykraft.replication.fetcher import ReplicaFetcher
from tinykraft.replication.follower_session import FollowerSession
from tinykraft.replication.leader_state import PartitionLeader
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import Partition
from tinykraft.server.handlers import metadata
from tinykraft.server.quotas.connection_quotas import ConnectionQuotas
from tinykraft.storage.replacing import TEMPORARY
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest
from tinykraft_wire.record.records import iter_records

from .biting import Plant, assert_found, with_seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
COMPACTION_STAYS = Compaction._staying  # The unpatched method that decides which records compaction keeps.


def nothing_is_truncated(patch: pytest.MonkeyPatch) -> None:
    """A leader serves a follower from the requested offset, without checking whether their logs have diverged."""

    def read_without_epoch_check(self: Partition, fetch: Any, max_bytes: int, *, at_least_one: bool) -> Any:
        self._check_range(fetch.offset)
        return self.log.slice(fetch.offset, max_bytes, self.log.log_end_offset, at_least_one=at_least_one)

    patch.setattr(Partition, "read_as_follower", read_without_epoch_check)


def fenced_replicas_count_for_the_minimum(patch: pytest.MonkeyPatch) -> None:
    """min.insync.replicas is compared with the number of all replicas, including fenced ones, instead of the ISR."""

    def count_all_replicas(self: PartitionLeader, min_insync_replicas: int) -> bool:
        return len(self.image.replicas) < min_insync_replicas

    patch.setattr(PartitionLeader, "is_under_minimum", count_all_replicas)


def votes_are_not_synced(patch: pytest.MonkeyPatch) -> None:
    """`quorum-state` is written without an fsync, so a voter forgets its vote in a power cut."""

    def write_without_fsync(self: ElectionStore, state: ElectionState, done: Callable[[OSError | None], None]) -> None:
        temporary = self._path + TEMPORARY
        try:
            file = self._storage.open(temporary)
            file.truncate(0)
            file.append([self._render(state)])
            file.close()
            self._storage.rename(temporary, self._path)
        except OSError as error:
            done(error)
            return
        done(None)

    patch.setattr(ElectionStore, "write_soon", write_without_fsync)


def joining_replicas_are_not_waited_for(patch: pytest.MonkeyPatch) -> None:
    """The leader does not wait for replicas that are about to join the ISR, or may have joined it by now."""
    patch.setattr(PartitionLeader, "maximal_isr", property(lambda self: self.image.isr))
    patch.setattr(PartitionLeader, "_is_about_to_join", lambda self, replica, leader_end, now_ms: False)


def followers_forget_producers(patch: pytest.MonkeyPatch) -> None:
    """A follower's appends do not update the producer state, so a new leader cannot detect duplicates."""
    append = PartitionLog.append_as_follower

    def append_without_producer_state(self: PartitionLog, buffer: Any, **options: Any) -> Any:
        with pytest.MonkeyPatch.context() as inner:
            inner.setattr(ProducerState, "update", lambda state, header, batch=None: None)
            return append(self, buffer, **options)

    patch.setattr(PartitionLog, "append_as_follower", append_without_producer_state)


def the_coordinator_answers_before_commit(patch: pytest.MonkeyPatch) -> None:
    """The group coordinator confirms an offset commit before its record is replicated."""
    patch.setattr(NodeCoordinatorLog, "when_committed", lambda self, partition, done: done(ErrorCode.NONE))


def loading_ends_at_a_gap(patch: pytest.MonkeyPatch) -> None:
    """A new coordinator mistakes a gap left by compaction for the end of its log."""
    read = NodeCoordinatorLog.read_batches

    def read_until_gap(self: NodeCoordinatorLog, partition: int) -> Any:
        expected_offset = 0
        for header, batch in read(self, partition):
            if header.base_offset != expected_offset:
                return
            expected_offset = header.next_offset
            yield header, batch

    patch.setattr(NodeCoordinatorLog, "read_batches", read_until_gap)


def more_is_deleted_than_was_asked_for(patch: pytest.MonkeyPatch) -> None:
    """DeleteRecords ignores the requested offset, and deletes as much as it can."""
    delete = ReplicaManager.delete_before
    patch.setattr(ReplicaManager, "delete_before", lambda self, partition, offset: delete(self, partition, 2**62))


def a_leader_goes_on_in_the_epoch_before(patch: pytest.MonkeyPatch) -> None:
    """A new leader stamps its batches with the previous leader epoch."""
    append = PartitionLog.append_as_leader

    def append_in_previous_epoch(self: PartitionLog, buffer: Any, leader_epoch: int, now_ms: int, *rest: Any) -> Any:
        earlier_epochs = [epoch for epoch, start in self.epochs.entries if start < self.log_end_offset]
        return append(self, buffer, earlier_epochs[-1] if earlier_epochs else leader_epoch, now_ms, *rest)

    patch.setattr(PartitionLog, "append_as_leader", append_in_previous_epoch)


def a_new_incarnation_keeps_the_epoch_of_the_old_one(patch: pytest.MonkeyPatch) -> None:
    """The controller takes a restarted broker process (a new incarnation) for the old one, and gives it no new broker epoch."""
    register = brokers.register

    def register_as_old_incarnation(request: Any, context: Any) -> Any:
        registration = context.image.brokers.get(request.broker_id)
        if registration is not None:
            request.incarnation_id = registration.incarnation_id
        return register(request, context)

    decisions: dict[Any, Any] = DECISIONS  # The controller's table: request type -> (handler, error response builder).
    _, refuse = decisions[BrokerRegistrationRequest]
    patch.setitem(decisions, BrokerRegistrationRequest, (register_as_old_incarnation, refuse))


def failed_dns_lookup_counts_as_a_dead_broker(patch: pytest.MonkeyPatch) -> None:
    """A failed DNS lookup counts as a refused connection, and addresses are not cached."""
    patch.setattr(names, "CACHED_MAX", 0)
    patch.setattr(failure_detector, "REFUSALS", frozenset({*failure_detector.REFUSALS, socket.EAI_AGAIN, socket.EAI_NONAME}))


def connection_limit_also_closes_nodes(patch: pytest.MonkeyPatch) -> None:
    """Above max.connections the newest connection is closed, even if it comes from another node."""

    def refuse(self: ConnectionQuotas, connections: Any, now_ms: int) -> None:
        if len(connections) > self._max:
            list(connections)[-1].abort("there are too many")

    patch.setattr(ConnectionQuotas, "opened", refuse)
    patch.setattr(ConnectionQuotas, "enforce", lambda self, connections, now_ms: None)


def a_late_fetch_takes_the_partition_from_the_live_session(patch: pytest.MonkeyPatch) -> None:
    """A delayed fetch of a follower's old session displaces its current session, which then hears of no new records."""
    patch.setattr(Partition, "fetched_by", lambda self, session: self.sessions.update({session.replica_id: session}))
    patch.setattr(FollowerSession, "recheck", lambda self, keys, now_ms: None)


def a_copy_trusts_the_addresses_in_its_metadata(patch: pytest.MonkeyPatch) -> None:
    """A cluster started from copied disks contacts the original's brokers, as brokers without a session are not fenced."""
    patch.setattr(brokers, "_fence_unheard", lambda context, decided: [])


def a_topic_is_hidden_from_one_client(patch: pytest.MonkeyPatch) -> None:
    """Metadata responses to one client omit a topic. The simulation must not excuse that as a broker's outdated metadata."""
    original = metadata._respond

    def respond_without_topic(request: Any, context: Any, broker: Any) -> Any:
        def respond(response: Any) -> None:
            if context.client_id == "observer":
                response.topics = [topic for topic in response.topics if topic.name != "comment-topic"]
            context.respond(response)

        return original(request, replace(context, respond=respond), broker)

    patch.setattr(metadata, "_respond", respond_without_topic)


def stale_probe_results_fence_brokers(patch: pytest.MonkeyPatch) -> None:
    """A new controller fences the brokers that its node could not reach earlier, without probing them again."""
    patch.setattr(failure_detector.FailureDetector, "confirm", failure_detector.FailureDetector._declare_dead)


def the_last_known_leader_is_elected(patch: pytest.MonkeyPatch) -> None:
    """As in Apache Kafka, the last known leader is elected regardless of what its log has lost."""
    # `wait.usual` is the replica that Apache Kafka would elect.
    patch.setattr(recovery, "choose", lambda context, topic, index, acceptable, wait: wait.usual)


def nobody_waits_for_the_fsync(patch: pytest.MonkeyPatch) -> None:
    """flush.messages starts an fsync, but leader and followers acknowledge before it ends."""
    patch.setattr(Partition, "flushed_offset", property(lambda self: self.log.log_end_offset))
    patch.setattr(ReplicaFetcher, "_leave_out_unflushed", lambda self, keys: None)


def an_empty_voter_votes_for_anybody(patch: pytest.MonkeyPatch) -> None:
    """A voter with an empty disk compares a candidate only with its own log."""
    patch.setattr(OtherLogs, "allow", lambda self, candidate: True)


def tombstones_go_at_once(patch: pytest.MonkeyPatch) -> None:
    """Compaction removes a tombstone in the same round as the values that it deletes."""
    patch.setattr(Compaction, "_staying", lambda *arguments, expired: COMPACTION_STAYS(*arguments, expired=True))


def the_oldest_value_of_each_key_stays(patch: pytest.MonkeyPatch) -> None:
    """Of two records with the same key in a round, compaction keeps the first."""
    # `_newest` now holds the first offset of each key, and every later record of that key counts as superseded.
    patch.setattr(NewestOffsets, "has_newer", lambda self, key, offset: offset > self._newest.get(key, offset))

    def add_first_offsets(self: NewestOffsets, header: Any, batch: Any, **options: Any) -> Any:
        for record in iter_records(batch, header):
            self._newest.setdefault(record.key or b"", record.offset)
        self.end_offset = max(self.end_offset, header.next_offset)
        yield

    patch.setattr(NewestOffsets, "add", add_first_offsets)


def the_active_segment_is_compacted(patch: pytest.MonkeyPatch) -> None:
    """Compaction includes the active segment, and so loses the records that are appended to it meanwhile."""
    prepare, exchange = Cleaning.__init__, PartitionLog.replace

    def include_active_segment(
        self: Cleaning, files: Any, log: PartitionLog, part: DirtyPart, *rest: Any, **options: Any
    ) -> None:
        prepare(self, files, log, part._replace(end_offset=log.log_end_offset), *rest, **options)
        self._segments = list(log.segments)

    def roll_and_exchange(self: PartitionLog, old: Any, new: Any) -> None:
        # Replacing segments requires a newer one after them.
        if old[-1] is self.active:
            self.roll(self.active.created_ms)
        exchange(self, old, new)

    patch.setattr(PartitionLog, "replace", roll_and_exchange)
    patch.setattr(Cleaning, "__init__", include_active_segment)
    # Never merge segments: the real check looks at the next segment, and the active segment has none.
    patch.setattr(Cleaning, "_has_room", lambda self, cleaned, segment: False)


# The messages by which the simulation reports that committed data was lost. "Stands at" means "is at offset".
LOST = "|".join(
    (
        "is committed at .* of the ISR has",
        "offset .* was .*, and now is",
        "below the high watermark of",
        "the high watermark went back",
        "does not reach .*, from where it was read",
        "group .* stands at",
    )
)
# Each bug, the fault script that triggers it, and a pattern for the expected violation.
BUGS = [
    (nothing_is_truncated, "leader-is-cut-off", f"{LOST}|after the last fault, .* and ISR"),
    (fenced_replicas_count_for_the_minimum, "last-of-the-isr-dies", f"{LOST}|OUT_OF_ORDER_SEQUENCE_NUMBER, though no batch"),
    (
        elections_take_whoever_is_alive,
        "leader-dies-while-a-follower-lags",
        f"{LOST}|OUT_OF_ORDER_SEQUENCE_NUMBER, though no batch",
    ),
    (acknowledged_at_the_log_end_offset, "leader-is-cut-off", LOST),
    (votes_are_not_synced, "leader-loses-power-and-is-back-at-once", "has voted twice|two leaders|broker-. is not ready"),
    (joining_replicas_are_not_waited_for, "isr-grows-and-the-leader-does-not-hear", LOST),
    (followers_cut_to_their_high_watermark, "leader-dies-before-followers-know-the-high-watermark", LOST),
    (followers_forget_producers, "leader-dies-before-answering", "and again at|OUT_OF_ORDER_SEQUENCE_NUMBER, though no batch"),
    (a_leader_goes_on_in_the_epoch_before, "leader-is-cut-off", "two replicas have different batches at .* in epoch"),
    (the_coordinator_answers_before_commit, "coordinator-dies-with-a-commit", "group .* stands at"),
    (loading_ends_at_a_gap, "coordinator-dies-after-pruning", "group .* stands at"),
    (more_is_deleted_than_was_asked_for, "records-are-deleted", "nobody has deleted so much|group .* stands at"),
    (failed_dns_lookup_counts_as_a_dead_broker, "names-fail", "was fenced, though it was alive"),
    (connection_limit_also_closes_nodes, "clients-crowd-a-broker", "was fenced, though it was alive"),
    (
        a_late_fetch_takes_the_partition_from_the_live_session,
        "late-fetches-reach-an-idle-partition",
        "after the last fault, .* and ISR",
    ),
    (a_copy_trusts_the_addresses_in_its_metadata, "second-process-has-the-id-of-a-broker", "a copy of a broker, sends requests"),
    (a_topic_is_hidden_from_one_client, "records-are-deleted", "comment-topic .* was made, and is gone"),
    (stale_probe_results_fence_brokers, "all-are-cut-off", "was fenced, though it was alive"),
    (the_last_known_leader_is_elected, "two-lose-power-and-the-third-stops", f"{LOST}|OUT_OF_ORDER_SEQUENCE_NUMBER, though no"),
    (nobody_waits_for_the_fsync, "all-lose-power-while-they-flush", f"{LOST}|OUT_OF_ORDER_SEQUENCE_NUMBER, though no batch"),
    (
        an_empty_voter_votes_for_anybody,
        "voter-loses-its-disk-while-another-lags",
        "has taken other metadata for committed|two leaders in epoch|two replicas have different batches",
    ),
    (tombstones_go_at_once, "key-is-deleted-behind-a-reader", "compacted: .* was deleted at"),
    (the_oldest_value_of_each_key_stays, "keys-are-written-twice", "compacted: .* was acknowledged at"),
    (
        the_active_segment_is_compacted,
        "keys-are-written-during-compaction",
        "compacted: .* was acknowledged at|nobody has read all of",
    ),
    (
        a_new_incarnation_keeps_the_epoch_of_the_old_one,
        "leader-loses-power-and-is-back-at-once",
        f"{LOST}|after the last fault, .* and ISR|two replicas have different batches at .* in epoch",
    ),
]


@pytest.mark.parametrize(("plant", "script", "invariant", "seed"), with_seeds(BUGS))
def test_planted_cluster_bug_violates_an_invariant(
    plant: Plant, script: str, invariant: str, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    plant(monkeypatch)
    assert_found(script, seed, invariant)
