"""Runs the leader elections that no broker failure triggers: ElectLeaders, unclean elections and preferred-leader balancing.

They correspond to ``electLeaders``, ``maybeElectUncleanLeaders`` and ``maybeBalancePartitionLeaders`` in Kafka's
``ReplicationControlManager``. Each partition's election itself is in `elections`. An election is unclean if the winner is in
neither the ISR nor the ELR (replicas outside the ISR that have all committed records). It first waits, in `context.waits`, for
the replicas to report where their logs end (`recovery`).
"""

from collections.abc import Iterable, Iterator
from functools import cache, partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReplicaElectionResult,
)
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord

from tinykraft.controller import recovery
from tinykraft.controller.context import DecisionContext
from tinykraft.controller.elections import (
    NO_STATE_CHANGE,
    RECOVERING,
    Election,
    change_partition,
    is_active,
    partitions,
    topic_config,
)
from tinykraft.core import Result
from tinykraft.metadata.image import NO_LEADER, PartitionImage, TopicImage
from tinykraft.metadata.topic_names import NAME_MAX

PREFERRED, UNCLEAN = 0, 1  # The election types of an ElectLeaders request.
# The most preferred-leader elections in one run; the rest wait for the next (Kafka's ``maxElectionsPerImbalance``).
BALANCED_MAX = 1000
LOGGED_PARTITIONS_MAX = 10


def elect_leaders(request: ElectLeadersRequest, context: DecisionContext) -> Result[Record, ElectLeadersResponse]:
    """Decide ElectLeaders for the named partitions or, if the request names none, for all that need an election."""
    if request.election_type not in (PREFERRED, UNCLEAN):
        problem = f"The election type is {PREFERRED} (preferred) or {UNCLEAN} (unclean), not {request.election_type}."
        return Result(refuse_elections(request, KafkaError(ErrorCode.INVALID_REQUEST, problem)))
    records: list[Record] = []

    @cache  # A partition that is named twice gets two answers, but only one election.
    def decide(name: str, index: int) -> PartitionResult:
        try:
            records.append(_elect(name, index, request.election_type, context))
        except KafkaError as error:
            return PartitionResult(partition_id=index, error_code=error.code, error_message=error.message)
        return PartitionResult(partition_id=index, error_message=None)

    topics = []
    for name, indexes in _wanted(request, context):
        results = [decide(name, index) for index in indexes]
        if request.topic_partitions is None:
            results = [result for result in results if result.error_code != ErrorCode.ELECTION_NOT_NEEDED]
        topics.append(ReplicaElectionResult(topic=name, partition_result=results))
    return Result(ElectLeadersResponse(replica_election_results=topics), records)


def _wanted(request: ElectLeadersRequest, context: DecisionContext) -> list[tuple[str, list[int]]]:
    if request.topic_partitions is None:
        return [(name, sorted(topic.partitions)) for name, topic in sorted(context.image.topics.items())]
    return [(topic.topic, topic.partitions) for topic in request.topic_partitions]


def refuse_elections(request: ElectLeadersRequest, error: KafkaError) -> ElectLeadersResponse:
    """Fail the request both at the top level and for each partition, since version 0 has no top-level error."""
    results = [
        ReplicaElectionResult(
            topic=topic.topic,
            partition_result=[
                PartitionResult(partition_id=index, error_code=error.code, error_message=error.message)
                for index in topic.partitions
            ],
        )
        for topic in request.topic_partitions or ()
    ]
    return ElectLeadersResponse(error_code=error.code, replica_election_results=results)


def _elect(name: str, index: int, election_type: int, context: DecisionContext) -> Record:
    """Return the record of one requested election. Raises KafkaError if it is not needed or no replica can be elected."""
    topic = context.image.topics.get(name)
    partition = topic.partitions.get(index) if topic is not None else None
    if topic is None or partition is None:
        # The name is cut to the longest valid one, so that the message fits the 32 KiB strings of the older response versions.
        what = f"topic as {name[:NAME_MAX]}" if topic is None else f"partition as {name}-{index}"
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"No such {what}")
    preferred = election_type == PREFERRED
    if (partition.leader == partition.replicas[0]) if preferred else (partition.leader != NO_LEADER):
        raise KafkaError(ErrorCode.ELECTION_NOT_NEEDED, "The leader is the right one already.")
    election = Election.PREFERRED if preferred else Election.UNCLEAN
    record = change_partition(context, topic, index, partial(is_active, context), election=election, at_once=not preferred)
    if record is None:
        raise KafkaError(
            ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE if preferred else ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE,
            "No replica that may lead is available.",
        )
    return record


def _change(topic: TopicImage, index: int, election: Election, context: DecisionContext) -> Record | None:
    return change_partition(context, topic, index, lambda replica: is_active(context, replica), election=election)


def elect_unclean(context: DecisionContext) -> list[Record]:
    """Elect leaders for partitions that have none and whose topic has unclean.leader.election.enable."""
    records: list[Record] = []
    for topic, index, partition in partitions(context):
        if partition.leader == NO_LEADER and topic_config(context, topic.name).unclean_leader_election_enable:
            record = _change(topic, index, Election.UNCLEAN, context)
            if record is not None:
                records.append(record)
    return records


def elect_awaited(context: DecisionContext) -> list[Record]:
    """Finish the pending unclean elections whose log-end reports have arrived, or whose timeout has expired."""
    records: list[Record] = []
    acceptable = partial(is_active, context)
    for (topic_id, index), wait in list(context.waits.items()):
        topic = context.image.topic_by_id(topic_id)
        if topic is None or topic.partitions[index].leader != NO_LEADER:
            del context.waits[topic_id, index]
        elif not acceptable(wait.usual) or recovery.choose(context, topic, index, acceptable, wait) != NO_LEADER:
            if not acceptable(wait.usual):
                # The fallback replica can no longer lead. The election starts over, with a new timeout, once some replica can.
                del context.waits[topic_id, index]
            record = change_partition(context, topic, index, acceptable)
            if record is not None:
                records.append(record)
    return records


def unclean_elections(records: Iterable[Record], context: DecisionContext) -> list[str]:
    """Return a log text for each record that elects a replica outside the ISR and ELR. `context` precedes the records."""
    return [_describe(context, *election) for election in _unclean(records, context)]


def election_warnings(records: Iterable[Record], context: DecisionContext) -> list[str]:
    """Return the log lines about the unclean elections among these records. `context` precedes the records.

    An election that may discard records gets its own line. Elections of the most complete replica share one, since they follow
    every `kill -9` of a last replica. A power cut without fsync looks the same but can lose records, hence the caveat.
    """
    lines, resumed = [], []
    for topic, index, leader in _unclean(records, context):
        has_new_disk = bool(recovery.on_new_disks(context, topic.partitions[index]))
        if recovery.is_best_possible(context, topic, index, leader) and not has_new_disk:
            resumed.append(f"{topic.name}-{index}")
        else:
            lines.append(f"unclean leader election of {_describe(context, topic, index, leader)}; records may be lost")
    if resumed:
        lines.append(
            f"resuming {_listed(resumed)} from the most complete replica after an unclean shutdown; "
            "all committed records are kept, unless a disk failed, or the power while fsync was off"
        )
    return lines


def overdue_warnings(context: DecisionContext) -> list[str]:
    """Return a log line about the elections that still wait after the timeout. Each is named only once."""
    overdue = []
    for (topic_id, index), wait in context.waits.items():
        topic = context.image.topic_by_id(topic_id)
        if topic is None or wait.is_logged or not recovery.is_overdue(context, wait):
            continue
        if topic.partitions[index].leader == NO_LEADER and recovery.has_no_timeout(context, topic.partitions[index], wait):
            context.waits[topic_id, index] = wait._replace(is_logged=True)
            overdue.append(f"{topic.name}-{index} ({recovery.describe(context, topic, index)})")
    line = (
        f"no leader is elected for {_listed(overdue)}: the last leader has a new disk, and an absent replica may have the only "
        "copy of acknowledged records. Start or repair the brokers that have not reported, or give those records up with "
        "`tinykraft leader-election --election-type unclean` and `--topic TOPIC --partition NUMBER` or `--all-topic-partitions`"
    )
    return [line] if overdue else []


def _listed(names: list[str]) -> str:
    more = f" and {len(names) - LOGGED_PARTITIONS_MAX} more" if len(names) > LOGGED_PARTITIONS_MAX else ""
    return ", ".join(names[:LOGGED_PARTITIONS_MAX]) + more


def _describe(context: DecisionContext, topic: TopicImage, index: int, leader: int) -> str:
    return f"broker {leader} for {topic.name}-{index}: {recovery.describe(context, topic, index)}"


def _unclean(records: Iterable[Record], context: DecisionContext) -> Iterator[tuple[TopicImage, int, int]]:
    """Yield the topic, the partition index and the new leader of each unclean election."""
    for record in records:
        if isinstance(record, PartitionChangeRecord) and record.leader >= 0:
            topic, index = context.image.topic_by_id(record.topic_id), record.partition_id
            if topic is not None and _is_unclean(record, topic.partitions[index]):
                yield topic, index, record.leader


def _is_unclean(record: PartitionChangeRecord, before: PartitionImage) -> bool:
    if record.leader in (*before.isr, *before.elr):
        return False
    # The record that completes a reassignment may cleanly elect the replica that it adds to the ISR.
    state = before.leader_recovery_state if record.leader_recovery_state == NO_STATE_CHANGE else record.leader_recovery_state
    return record.replicas is None or state == RECOVERING


def balance(context: DecisionContext) -> list[Record]:
    """Return leadership to preferred replicas that are back in the ISR (auto.leader.rebalance.enable)."""
    records: list[Record] = []
    for topic, index, partition in partitions(context):
        preferred = partition.replicas[0]
        if partition.leader != preferred and preferred in partition.isr and is_active(context, preferred):
            record = _change(topic, index, Election.PREFERRED, context)
            if record is not None:
                records.append(record)
        if len(records) >= BALANCED_MAX:
            break
    return records
