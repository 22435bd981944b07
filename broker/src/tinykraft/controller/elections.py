"""Computes a partition's new replicas, leader, ISR and ELR. All such changes go through `change_partition`.

The ELR (eligible leader replicas, KIP-966) holds replicas whose departure left the ISR below min.insync.replicas, so they
still have every committed record. Where that feature is off, the last replica stays in the ISR instead.

The leader is the first live replica, in assignment order, from:
- the ISR, where the current leader keeps its place unless the election is for the preferred leader;
- the ELR, if the ISR is empty;
- the last known leader, if the ELR is empty too;
- all replicas, if unclean elections are allowed; those that a reassignment is adding, only at an operator's request.

The last two are unclean elections, in which `recovery` substitutes a replica with a more complete log. This corresponds to
Kafka's ``PartitionChangeBuilder``, without checking that a replica's log directory is online.
"""

from collections.abc import Callable, Iterator
from enum import Enum
from uuid import UUID

from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord

from tinykraft.config import TopicConfig
from tinykraft.controller import recovery
from tinykraft.controller.assignment import Assignment
from tinykraft.controller.context import DecisionContext
from tinykraft.metadata.features import has_elr, metadata_version
from tinykraft.metadata.image import NO_LEADER, TOPIC_RESOURCE, PartitionImage, TopicImage
from tinykraft.metadata.records import DIRECTORY_RECORDS_SINCE

RECOVERED, RECOVERING = 0, 1  # A partition is RECOVERING after an unclean election, until its leader reports (KIP-704).
# The values by which a PartitionChangeRecord says that the leader, or the recovery state, does not change.
NO_LEADER_CHANGE, NO_STATE_CHANGE = -2, -1
Replicas = tuple[int, ...]
Acceptable = Callable[[int], bool]


class Election(Enum):
    """ONLINE keeps a valid leader, PREFERRED favours the first replica, and UNCLEAN may fall back to any live replica."""

    PREFERRED = "preferred"
    ONLINE = "online"
    UNCLEAN = "unclean"


class PartitionChange:
    """Builds the record for one change of one partition.

    `acceptable(replica)` says whether a replica is alive and may lead. `target_isr` is the wanted ISR, by default the current
    one. Replicas in `unclean_shutdowns` may have lost records, and are kept out of the ELR. In an unclean election, `improve`
    gets Kafka's choice and returns the replica to elect instead, or NO_LEADER to wait. `assignment` starts or cancels a
    reassignment. Any change completes one that is ready. `is_requested` says that an operator has asked for an unclean election.
    """

    def __init__(
        self,
        before: PartitionImage,
        min_insync_replicas: int,
        acceptable: Acceptable,
        *,
        target_isr: Replicas | None = None,
        election: Election = Election.ONLINE,
        unclean_shutdowns: Replicas = (),
        leader_recovery_state: int | None = None,
        improve: Callable[[int], int] = lambda replica: replica,
        with_elr: bool = True,
        assignment: Assignment | None = None,
        is_requested: bool = False,
    ) -> None:
        # If the ISR became empty before the feature was turned off, the ELR is all that is left to elect from.
        self._with_elr = with_elr or not before.isr
        self._improve = improve
        self._before = before
        self._min_insync_replicas = min_insync_replicas
        self._assignment = assignment or Assignment.of(before)
        self._acceptable = acceptable
        self._election = election
        self._is_requested = is_requested
        self._unclean_shutdowns = unclean_shutdowns
        self._isr = self._assigned(before.isr if target_isr is None else target_isr)
        self._elr: Replicas = before.elr
        self._recovery_state = before.leader_recovery_state if leader_recovery_state is None else leader_recovery_state

    def record(self, topic: TopicImage, index: int) -> PartitionChangeRecord | None:
        """Run the election and return the record to append, or None if nothing changes."""
        before = self._before
        self._complete_reassignment()
        self._update_elr()
        leader, unclean = self._elect()
        record = PartitionChangeRecord(partition_id=index, topic_id=topic.topic_id)
        if leader != before.leader:
            self._install(record, leader, unclean=unclean)
            # The election may have added the last missing replica to the ISR, and no later change may come to complete the move.
            self._complete_reassignment()
            self._elr = self._assigned(self._elr)
        self._note_assignment(record)
        if self._elr != before.elr:
            record.eligible_leader_replicas = list(self._elr)
        # Without the ELR an empty ISR is not recorded: its last member stays, so that it can be elected when it returns.
        if record.isr is None and self._isr != before.isr and (self._isr or self._with_elr):
            record.isr = list(self._isr)
        self._note_last_leader(record)
        if record.leader_recovery_state == NO_STATE_CHANGE and self._recovery_state != before.leader_recovery_state:
            record.leader_recovery_state = self._recovery_state
        return record if record != PartitionChangeRecord(partition_id=index, topic_id=topic.topic_id) else None

    def _assigned(self, replicas: Replicas) -> Replicas:
        """Leave out the replicas that this change drops. Their logs will be deleted, so they must never be elected."""
        return tuple(replica for replica in replicas if replica in self._assignment.replicas)

    def _complete_reassignment(self) -> None:
        if self._assignment.can_complete(self._isr):
            self._assignment = Assignment(self._assignment.target)
            self._isr = self._assigned(self._isr)

    def _note_assignment(self, record: PartitionChangeRecord) -> None:
        before, after = self._before, self._assignment
        if after.adding != before.adding:
            record.adding_replicas = list(after.adding)
        if after.removing != before.removing:
            record.removing_replicas = list(after.removing)
        if after.replicas == before.replicas:
            return
        record.replicas = list(after.replicas)
        if record.leader == NO_LEADER_CHANGE and self._assigned(before.replicas) != before.replicas:
            # Naming the leader again raises the leader epoch, which fences the fetches of the dropped replicas.
            record.leader = before.leader
        if not self._isr and not self._with_elr:
            # An unclean cancellation has dropped the whole ISR, which cannot be empty without the ELR.
            self._isr = after.replicas[:1]

    def _update_elr(self) -> None:
        """Empty the ELR if the ISR is large enough. Otherwise add departing replicas, as nothing is committed without them."""
        # Replicas that a reassignment is adding do not raise the minimum (`PartitionLeader.is_under_minimum`).
        if len(self._isr) >= max(1, min(self._min_insync_replicas, len(self._assignment.original))) or not self._with_elr:
            self._elr = ()
            return
        candidates = dict.fromkeys(self._assigned((*self._elr, *self._before.isr)))
        self._elr = tuple(
            replica for replica in candidates if replica not in self._isr and replica not in self._unclean_shutdowns
        )

    def _elect(self) -> tuple[int, bool]:
        """Return the new leader or NO_LEADER, and whether the election is unclean."""
        before, replicas = self._before, self._assignment.replicas
        first = replicas[0] if self._election is Election.PREFERRED else before.leader
        for replica in (first, before.leader, *replicas):
            if self._is_valid(replica):
                return replica, False
        usual = self._unclean_choice()
        leader = NO_LEADER if usual == NO_LEADER else self._improve(usual)
        return leader, leader != NO_LEADER

    def _unclean_choice(self) -> int:
        if self._can_elect_last_known_leader():
            return self._before.last_known_elr[0]
        if self._election is Election.UNCLEAN:
            # Electing a half-copied replica would complete the move and delete the old ones, which may only be restarting.
            candidates = self._assignment.replicas if self._is_requested else self._assignment.original
            return next(filter(self._acceptable, candidates), NO_LEADER)
        return NO_LEADER

    def _is_valid(self, replica: int) -> bool:
        """Return whether a replica can be elected cleanly: it is alive, and in the ISR or, if that is empty, in the ELR."""
        eligible = replica in self._isr or (not self._isr and replica in self._elr)
        return eligible and self._acceptable(replica)

    def _can_elect_last_known_leader(self) -> bool:
        """Return whether both ISR and ELR are empty and the last known leader, then the best choice, is alive."""
        known = self._assigned(self._before.last_known_elr)
        return self._with_elr and not self._elr and not self._isr and len(known) == 1 and self._acceptable(known[0])

    def _install(self, record: PartitionChangeRecord, leader: int, *, unclean: bool) -> None:
        """Put the new leader into the record. One from the ELR, or from an unclean election, becomes the only ISR member."""
        if leader in self._elr:
            self._isr = (leader,)
            self._elr = tuple(replica for replica in self._elr if replica != leader)
        record.leader = leader
        if unclean:
            # The new leader's log is authoritative from now on, so records that only others have are lost.
            self._isr, self._elr = (leader,), ()
            record.isr = [leader]
            if self._before.leader_recovery_state != RECOVERING:
                record.leader_recovery_state = RECOVERING

    def _note_last_leader(self, record: PartitionChangeRecord) -> None:
        """Remember the leader when the partition loses it, and forget it when one is elected. The field is `last_known_elr`."""
        known = self._before.last_known_elr
        if record.leader == NO_LEADER and not known and self._with_elr and self._before.leader in self._assignment.replicas:
            record.last_known_elr = [self._before.leader]
        elif known and (record.leader >= 0 or not self._assigned(known)):
            record.last_known_elr = []


def change_partition(
    context: DecisionContext,
    topic: TopicImage,
    index: int,
    acceptable: Acceptable,
    *,
    target_isr: Replicas | None = None,
    election: Election | None = None,
    unclean_shutdowns: Replicas = (),
    leader_recovery_state: int | None = None,
    at_once: bool = False,
    assignment: Assignment | None = None,
) -> PartitionChangeRecord | None:
    """Return the record that changes a partition's replicas, leader, ISR or ELR, or None if nothing changes.

    The arguments are those of `PartitionChange`; without `election`, the topic's settings choose the type. An unclean election
    waits for the replicas to report their log ends, unless `at_once` is set.
    """
    config = topic_config(context, topic.name)
    allowed = Election.UNCLEAN if config.unclean_leader_election_enable else Election.ONLINE

    def improve(usual: int) -> int:
        if assignment is not None:
            # The reported log ends may be those of dropped replicas, so the election waits for the new assignment.
            recovery.begin_wait(context, topic, index, usual, for_absent=allowed is Election.ONLINE)
            return NO_LEADER
        if at_once:
            return recovery.best_at_hand(context, topic, index, acceptable, usual)
        # A topic that enables unclean elections prefers availability, so it does not wait for brokers that are down.
        wait = recovery.begin_wait(context, topic, index, usual, for_absent=allowed is Election.ONLINE)
        return recovery.choose(context, topic, index, acceptable, wait)

    change = PartitionChange(
        topic.partitions[index],
        config.min_insync_replicas,
        acceptable,
        target_isr=target_isr,
        election=election or allowed,
        unclean_shutdowns=unclean_shutdowns,
        leader_recovery_state=leader_recovery_state,
        improve=improve,
        with_elr=has_elr(context.image),
        assignment=assignment,
        is_requested=at_once,
    )
    record = change.record(topic, index)
    if record is not None and record.replicas is not None:
        record.directories = _directories(context, topic.partitions[index], record.replicas)
    return record


def _directories(context: DecisionContext, before: PartitionImage, replicas: list[int]) -> list[UUID] | None:
    """Return the log directory of each of `replicas`, or None if the metadata has no directories yet."""
    if not before.directories and metadata_version(context.image) < DIRECTORY_RECORDS_SINCE:
        return None
    known = dict(zip(before.replicas, before.directories, strict=False))
    return [known.get(replica, context.default_directory(replica)) for replica in replicas]


def topic_config(context: DecisionContext, name: str) -> TopicConfig:
    return TopicConfig.from_overrides(context.config, context.image.config(TOPIC_RESOURCE, name), context.dynamic)


def is_active(context: DecisionContext, broker_id: int) -> bool:
    """Return whether a broker may lead: it is registered, unfenced, and not in controlled shutdown."""
    known = context.image.brokers.get(broker_id)
    return known is not None and not known.fenced and not known.in_controlled_shutdown


def changes_without(context: DecisionContext, broker_id: int, *, unclean_shutdown: bool = False) -> list[Record]:
    """Return records that remove a broker from every ISR, and after an unclean shutdown every ELR, and elect new leaders."""

    def acceptable(replica: int) -> bool:
        return replica != broker_id and is_active(context, replica)

    records: list[Record] = []
    for topic, index, partition in partitions(context):
        concerned = broker_id in partition.isr or (unclean_shutdown and broker_id in partition.elr)
        if not concerned:
            continue
        record = change_partition(
            context,
            topic,
            index,
            acceptable,
            target_isr=tuple(replica for replica in partition.isr if replica != broker_id),
            unclean_shutdowns=(broker_id,) if unclean_shutdown else (),
        )
        if record is not None:
            records.append(record)
    return records


def changes_with(context: DecisionContext, broker_id: int | None) -> list[Record]:
    """Elect leaders for partitions without one, after `broker_id` is unfenced or, with None, a controller becomes active."""

    def acceptable(replica: int) -> bool:
        return replica == broker_id or is_active(context, replica)

    records: list[Record] = []
    for topic, index, partition in partitions(context):
        if partition.leader == NO_LEADER:
            record = change_partition(context, topic, index, acceptable)
            if record is not None:
                records.append(record)
    return records


def partitions(context: DecisionContext) -> Iterator[tuple[TopicImage, int, PartitionImage]]:
    """Yield (topic, index, partition) for all partitions, in a deterministic order."""
    for _, topic in sorted(context.image.topics.items()):
        for index, partition in sorted(topic.partitions.items()):
            yield topic, index, partition


def leads_any(context: DecisionContext, broker_id: int) -> bool:
    return any(partition.leader == broker_id for _, _, partition in partitions(context))
