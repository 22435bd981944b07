"""Tests of `PartitionChange`: how one change affects a partition's leader, in-sync replicas (ISR) and eligible replicas (ELR).

When a partition loses its last leader, `last_known_elr` records that broker. A leader that may lack committed records starts as
RECOVERING. An ONLINE election picks a safe leader if one is needed, a PREFERRED one tries the first replica, and an UNCLEAN one
accepts any live replica.
"""

import uuid
from collections.abc import Iterable

from tinykraft.controller.assignment import Assignment
from tinykraft.controller.elections import RECOVERED, RECOVERING, Election, PartitionChange
from tinykraft.metadata.image import NO_LEADER, MetadataImage, PartitionImage, TopicImage
from tinykraft_wire.protocol.messages.metadata_records import PartitionRecord, TopicRecord

TOPIC_ID = uuid.UUID(int=7)


def partition(
    isr: tuple[int, ...],
    leader: int = 1,
    *,
    elr: tuple[int, ...] = (),
    last: tuple[int, ...] = (),
    state: int = RECOVERED,
    replicas: tuple[int, ...] = (1, 2, 3),
) -> PartitionImage:
    """Return a partition in leader epoch 5 and partition epoch 8. `last` is its `last_known_elr`."""
    return PartitionImage(replicas, isr, leader, 5, 8, (), elr, last, state)


def after(
    before: PartitionImage,
    alive: Iterable[int],
    *,
    isr: tuple[int, ...] | None = None,
    election: Election = Election.ONLINE,
    unclean: tuple[int, ...] = (),
    minimum: int = 2,
    state: int | None = None,
) -> PartitionImage:
    """Return the partition after a change, by building the change's metadata record and replaying it.

    `alive` are the brokers that may lead, `isr` is the requested ISR, `unclean` are brokers that shut down uncleanly, `minimum`
    is min.insync.replicas, and `state` is the requested recovery state.
    """
    living = set(alive)
    change = PartitionChange(
        before,
        minimum,
        lambda replica: replica in living,
        target_isr=isr,
        election=election,
        unclean_shutdowns=unclean,
        leader_recovery_state=state,
    )
    record = change.record(TopicImage("t", TOPIC_ID, {0: before}), 0)
    if record is None:
        return before
    made = [
        TopicRecord(name="t", topic_id=TOPIC_ID),
        PartitionRecord(
            partition_id=0,
            topic_id=TOPIC_ID,
            replicas=list(before.replicas),
            isr=list(before.isr),
            leader=before.leader,
            leader_epoch=before.leader_epoch,
            partition_epoch=before.partition_epoch,
            eligible_leader_replicas=list(before.elr),
            last_known_elr=list(before.last_known_elr),
            leader_recovery_state=before.leader_recovery_state,
        ),
        record,
    ]
    return MetadataImage().apply(made, 2).topics["t"].partitions[0]


def test_healthy_partition_is_left_unchanged() -> None:
    before = partition((1, 2, 3))
    assert after(before, {1, 2, 3}) is before


def test_next_isr_member_is_elected_in_a_new_epoch() -> None:
    found = after(partition((1, 2, 3)), {2, 3}, isr=(2, 3))
    assert (found.leader, found.isr, found.leader_epoch, found.partition_epoch) == (2, (2, 3), 6, 9)
    assert found.elr == ()


def test_shrinking_the_isr_keeps_the_leader_epoch() -> None:
    found = after(partition((1, 2, 3)), {1, 2}, isr=(1, 2))
    assert (found.leader, found.leader_epoch, found.partition_epoch) == (1, 5, 9)


def test_replica_leaving_an_isr_below_min_isr_joins_the_elr() -> None:
    found = after(partition((1, 2)), {1}, isr=(1,))
    assert (found.isr, found.elr) == ((1,), (2,))
    back = after(found, {1, 2}, isr=(1, 2))
    assert (back.isr, back.elr) == ((1, 2), ())


def test_leader_is_elected_from_the_elr_when_the_isr_is_empty() -> None:
    shrunk = after(partition((1, 2)), {1}, isr=(1,))
    nobody = after(shrunk, set(), isr=())
    assert (nobody.leader, nobody.isr, nobody.elr, nobody.last_known_elr) == (NO_LEADER, (), (2, 1), (1,))
    found = after(nobody, {2, 3})
    assert (found.leader, found.isr, found.elr, found.last_known_elr) == (2, (2,), (1,), ())
    assert found.leader_recovery_state == RECOVERED


def test_elr_member_is_not_elected_while_the_isr_is_not_empty() -> None:
    found = after(partition((1,), elr=(2,)), {2, 3})
    assert (found.leader, found.isr, found.elr) == (NO_LEADER, (1,), (2,))


def test_unclean_shutdown_removes_a_replica_from_isr_and_elr() -> None:
    before = partition((1,), elr=(2, 3))
    found = after(before, {1}, unclean=(2,))
    assert found.elr == (3,)
    found = after(partition((1, 2)), {2, 3}, isr=(2,), unclean=(1,))
    assert (found.leader, found.isr, found.elr) == (2, (2,), ())


def test_last_known_leader_is_elected_as_recovering_when_no_replica_is_eligible() -> None:
    before = partition((), NO_LEADER, last=(3,))
    assert after(before, {1, 2}).leader == NO_LEADER
    found = after(before, {1, 2, 3})
    assert (found.leader, found.isr, found.last_known_elr) == (3, (3,), ())
    assert found.leader_recovery_state == RECOVERING


def test_unclean_election_picks_any_live_replica() -> None:
    before = partition((1,))
    assert after(before, {2}).leader == NO_LEADER
    found = after(before, {2}, election=Election.UNCLEAN)
    assert (found.leader, found.isr, found.elr, found.leader_recovery_state) == (2, (2,), (), RECOVERING)


def test_an_unclean_election_is_clean_when_it_can_be() -> None:
    found = after(partition((1, 3)), {2, 3}, election=Election.UNCLEAN)
    assert (found.leader, found.leader_recovery_state) == (3, RECOVERED)


def test_preferred_election_restores_the_first_replica_if_it_is_alive() -> None:
    before = partition((1, 2, 3), 2)
    assert after(before, {1, 2, 3}).leader == 2
    assert after(before, {1, 2, 3}, election=Election.PREFERRED).leader == 1
    assert after(before, {2, 3}, election=Election.PREFERRED).leader == 2


def test_leader_can_report_that_it_has_recovered() -> None:
    found = after(partition((3,), 3, state=RECOVERING), {2, 3}, isr=(3, 2), state=RECOVERED)
    assert (found.isr, found.leader_recovery_state) == ((3, 2), RECOVERED)


def test_min_isr_is_capped_at_the_number_of_replicas() -> None:
    found = after(partition((1,), replicas=(1,)), set(), isr=(), minimum=2)
    assert (found.leader, found.isr, found.elr) == (NO_LEADER, (), (1,))
    assert after(found, {1}).leader == 1


def test_without_the_elr_a_cancellation_that_drops_the_whole_isr_puts_the_first_replica_into_it() -> None:
    before = partition((3,), 3)
    # Cancelling a reassignment restores the replicas 1 and 2, and drops broker 3, the only one in sync. No broker is alive.
    change = PartitionChange(before, 1, lambda replica: False, with_elr=False, assignment=Assignment((1, 2)))
    record = change.record(TopicImage("t", TOPIC_ID, {0: before}), 0)
    assert record is not None
    assert (record.replicas, record.isr, record.leader) == ([1, 2], [1], NO_LEADER)
