"""Tests that the simulation detects bugs in the broker's consumer groups (KIP-848) and share groups (KIP-932).

Each function monkeypatches ("plants") the bug that it is named after. The test then runs a fault script that triggers the bug,
and expects one of the simulation's general invariants to fail.

In a share group, the "holder" of a record is the member that has its acquisition lock.
"""

from dataclasses import replace
from typing import Any

import pytest
from tinykraft.group.consumer import conversion
from tinykraft.group.consumer.group import ConsumerGroup
from tinykraft.group.consumer.heartbeat import Heartbeats
from tinykraft.group.consumer.member import AWAY_EPOCH, ConsumerMember
from tinykraft.group.consumer.membership import ConsumerMembership
from tinykraft.group.modern.membership import ModernMembership
from tinykraft.group.shard import Shard
from tinykraft.share import reading
from tinykraft.share.partition import SharePartition
from tinykraft.share.ports import UNSET
from tinykraft.share.spans import ARCHIVED, AVAILABLE
from tinykraft.share.state_shard import ShareStateShard
from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from .biting import Plant, assert_found, with_seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")

# Consumer groups.


def a_partition_is_assigned_before_its_owner_has_let_go(patch: pytest.MonkeyPatch) -> None:
    """No partition seems to have an owner, so the coordinator does not wait for a revocation."""
    patch.setattr(ConsumerGroup, "owner_of", lambda self, topic_id, partition: None)


def a_second_process_replaces_a_static_member(patch: pytest.MonkeyPatch) -> None:
    """As in a classic group, the new process takes over without waiting for the old one to leave."""
    joining = Heartbeats._joining

    def join_in_place_of_static_member(self: Heartbeats, group: ConsumerGroup, request: Any) -> ConsumerMember:
        if (static := group.static_member(request.instance_id)) is not None:
            # AWAY_EPOCH marks a static member that has left temporarily, and may therefore be replaced.
            group.members[static.member_id] = replace(static, epoch=AWAY_EPOCH)
        return joining(self, group, request)

    patch.setattr(Heartbeats, "_joining", join_in_place_of_static_member)


def a_removed_member_may_commit(patch: pytest.MonkeyPatch) -> None:
    """Offset commits are accepted without checking the member and its epoch."""
    patch.setattr(ConsumerGroup, "check_commit", lambda *arguments, **keywords: None)


def revocations_have_no_timeout(patch: pytest.MonkeyPatch) -> None:
    """A member that never gives up a revoked partition is not removed from the group."""
    patch.setattr(ConsumerMembership, "_watch_revocation", lambda self, group, member: None)


def a_new_coordinator_starts_no_sessions(patch: pytest.MonkeyPatch) -> None:
    """After a failover no session timers are started, so a dead member is never removed."""
    patch.setattr(ModernMembership, "on_loaded", lambda self, group: None)


def a_load_takes_the_first_record_of_a_key(patch: pytest.MonkeyPatch) -> None:
    """A coordinator that loads its log keeps the oldest record of each key instead of the newest."""
    replay = Shard.replay

    def replay_first_only(self: Shard, record: Any, producer_id: int) -> None:
        if record.key not in self._undecoded:  # The records loaded so far, by key.
            replay(self, record, producer_id)

    patch.setattr(Shard, "replay", replay_first_only)


def new_partitions_go_unnoticed(patch: pytest.MonkeyPatch) -> None:
    """The hash that triggers a new assignment ignores the number of partitions."""
    patch.setattr(ModernMembership, "metadata_hash", lambda self, topics: len(topics))


def an_upgrade_forgets_what_classic_members_own(patch: pytest.MonkeyPatch) -> None:
    """When a classic group is converted to the KIP-848 protocol, its members' assignments are dropped."""
    patch.setattr(conversion, "_assigned", lambda classic, member: [])


# Share groups.


def a_renewed_lock_expires(patch: pytest.MonkeyPatch) -> None:
    """The renewal of an acquisition lock is confirmed, but does not extend the lock."""
    acknowledge = SharePartition.acknowledge

    def ignore_renewals(self: SharePartition, member_id: str, batches: Any, now_ms: int) -> bool:
        other_batches = [batch for batch in batches if batch.acknowledge_types != [AcknowledgeType.RENEW]]
        return acknowledge(self, member_id, other_batches, now_ms)

    patch.setattr(SharePartition, "acknowledge", ignore_renewals)


def locks_never_end(patch: pytest.MonkeyPatch) -> None:
    """An acquisition lock neither expires nor is released when its holder leaves."""
    patch.setattr(SharePartition, "release", lambda self, member_id: None)
    patch.setattr(SharePartition, "next_expiry_ms", None)
    patch.setattr(SharePartition, "expire", lambda self, now_ms: 0)


def a_new_leader_knows_only_the_start_offset(patch: pytest.MonkeyPatch) -> None:
    """A new leader forgets which records after the start offset were already acknowledged."""
    load = SharePartition.__init__
    patch.setattr(SharePartition, "__init__", lambda self, stored, rules: load(self, stored._replace(batches=()), rules))


def a_new_leader_takes_what_was_locked_for_finished(patch: pytest.MonkeyPatch) -> None:
    """A new leader skips the unacknowledged records that precede the first stored batch."""
    load = SharePartition.__init__

    def load_from_first_batch(self: SharePartition, stored: Any, rules: Any) -> None:
        load(self, stored._replace(start_offset=stored.batches[0].first_offset) if stored.batches else stored, rules)

    patch.setattr(SharePartition, "__init__", load_from_first_batch)


def a_replaced_leader_may_write(patch: pytest.MonkeyPatch) -> None:
    """The share coordinator ignores the leader epoch of a write."""
    led_by = ShareStateShard._led_by
    # An epoch of UNSET skips the check for a newer leader.
    patch.setattr(ShareStateShard, "_led_by", lambda self, key, leader_epoch: led_by(self, key, UNSET))


def a_share_coordinator_loads_only_snapshots(patch: pytest.MonkeyPatch) -> None:
    """Loading skips the update records that follow a snapshot of the share state."""
    replay = ShareStateShard.replay

    def skip_updates(self: ShareStateShard, record: Any, producer_id: int) -> None:
        if all(record.key != state.update_key for state in self.states.values()):
            replay(self, record, producer_id)

    patch.setattr(ShareStateShard, "replay", skip_updates)


def a_released_record_is_archived(patch: pytest.MonkeyPatch) -> None:
    """A record that should become available again is never delivered again."""
    outcome = SharePartition._outcome
    patch.setattr(
        SharePartition, "_outcome", lambda *arguments: ARCHIVED if outcome(*arguments) is AVAILABLE else outcome(*arguments)
    )


def deliveries_have_no_limit(patch: pytest.MonkeyPatch) -> None:
    """A released record always becomes available again, even after it has reached the delivery limit."""
    outcome = SharePartition._outcome
    patch.setattr(
        SharePartition,
        "_outcome",
        lambda self, span, kind: AVAILABLE if kind == AcknowledgeType.RELEASE else outcome(self, span, kind),
    )


def aborted_records_are_delivered(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(reading, "_without_aborted", lambda headers, aborted: headers)


# Each bug, the fault script that triggers it, and a pattern for the expected violation.
BUGS = [
    (a_partition_is_assigned_before_its_owner_has_let_go, "coordinator-dies-during-a-hand-over", "has two owners"),
    (a_second_process_replaces_a_static_member, "static-member-is-started-twice", "has two owners"),
    (a_removed_member_may_commit, "member-comes-back-as-a-zombie", "commits offsets after .* has gone to"),
    (revocations_have_no_timeout, "member-never-lets-go", "waited in vain .* until the successor has the partition"),
    (a_new_coordinator_starts_no_sessions, "member-dies-with-its-coordinator", "has no owner"),
    (a_load_takes_the_first_record_of_a_key, "member-never-lets-go", "__consumer_offsets-.* loads differently"),
    (new_partitions_go_unnoticed, "member-dies-with-its-coordinator", "events-3 has no owner"),
    (an_upgrade_forgets_what_classic_members_own, "group-converts-there-and-back", "has two owners"),
    (a_renewed_lock_expires, "holder-keeps-a-record-beyond-its-lock", "has two holders"),
    (locks_never_end, "holder-dies", "the group has not passed"),
    (a_new_leader_knows_only_the_start_offset, "leader-dies-with-a-hole-in-its-state", "is delivered again"),
    (a_new_leader_takes_what_was_locked_for_finished, "leader-dies-with-a-hole-in-its-state", "is lost"),
    (a_replaced_leader_may_write, "leader-is-replaced-under-a-holder", "is delivered again"),
    (
        a_share_coordinator_loads_only_snapshots,
        "leader-dies-with-a-hole-in-its-state",
        "__share_group_state-.* loads differently",
    ),
    (a_released_record_is_archived, "holder-dies", "is lost"),
    (deliveries_have_no_limit, "records-are-released-until-they-are-archived", "has the delivery count 5"),
    (aborted_records_are_delivered, "records-are-released-until-they-are-archived", "is committed for .*, which gets it"),
]


@pytest.mark.parametrize(("plant", "script", "invariant", "seed"), with_seeds(BUGS))
def test_planted_group_bug_violates_an_invariant(
    plant: Plant, script: str, invariant: str, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    plant(monkeypatch)
    assert_found(script, seed, invariant)
