"""Finds out which consumer groups failed to handle a record, from their dead letter topics, for the event trace.

It always asks the brokers. A snapshot's end offsets may be older than its committed offsets, and so lack a new dead letter.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Literal

from servicekit.consuming.dead_letters import dead_letter_topic
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.queries import offsets
from tinykraft_cluster.records import scan
from tinykraft_cluster.values import Cluster, Partition, TopicPartition
from tinykraft_wire.record.records import Record

from board_web.kafka.console.brokers import ask_each
from board_web.kafka.console.dead_letters import DeadLetter, decision_of, letter_of
from board_web.kafka.console.models import Decision

SKEW_MS = 60_000  # A consumer's clock may be this far behind the producer's.
LETTERS_MAX = 1000  # At most this many dead letters are read from each partition.
_Read = dict[TopicPartition, tuple[list[Record], bool]]  # A partition's records, and whether they reach its end.


@dataclass(frozen=True)
class Failure:
    """What became of a group's dead letter. "unchecked" means that none was found, but that not all could be read."""

    state: Literal["open", "replayed", "dropped", "unchecked"]
    letter: DeadLetter | None = None

    @property
    def is_unhandled(self) -> bool:
        return self.state in ("open", "dropped")


def find(cluster: Cluster, partition: Partition, record: Record, groups: Sequence[str], at_ms: int) -> dict[str, Failure]:
    """Return the failures by group, with the decisions up to `at_ms`. A group that has no dead letter of it is left out."""
    group_by_topic = {dead_letter_topic(partition.topic, group): group for group in groups}
    logs = [log for log in cluster.partitions.values() if log.topic in group_by_topic]
    read = _read_all(cluster, logs, max(0, record.timestamp - SKEW_MS))
    unchecked = {}
    letters_by_group = defaultdict[str, list[DeadLetter]](list)
    for log in logs:
        group = group_by_topic[log.topic]
        copies, is_complete = read.get((log.topic, log.index), ([], False))
        if not is_complete:
            unchecked[group] = Failure("unchecked")
        # The copy of a very large record has no key.
        for letter in (letter_of(log, copy, [group]) for copy in copies if copy.key in (record.key, None)):
            if letter.origin == (partition.topic, partition.index, record.offset) and letter.origin_ms in (
                None,
                record.timestamp,
            ):
                letters_by_group[group].append(letter)
    return unchecked | {group: _failure(letters, at_ms) for group, letters in letters_by_group.items()}


def _failure(letters: list[DeadLetter], at_ms: int) -> Failure:
    """A crash or a rebuild can repeat a dead letter. The newest counts, unless another was replayed after it was written."""
    newest = max(letters, key=lambda letter: (letter.at_ms, letter.offset))
    failure = Failure("open", newest)
    for letter in letters:
        decision = decision_of(letter)
        if decision is None or (decided_ms := int(decision.at.timestamp() * 1000)) > at_ms:
            continue
        if decision.action == Decision.Action.REPLAY and (letter is newest or decided_ms > newest.at_ms):
            return Failure("replayed", letter)
        if letter is newest:
            failure = Failure("dropped", letter)
    return failure


def _read_all(cluster: Cluster, logs: list[Partition], from_ms: int) -> _Read:
    """Read the partitions from this time on. Those without a responding leader are left out."""
    addresses_by_leader = defaultdict[int, list[TopicPartition]](list)
    for log in logs:
        if log.leader is not None:
            addresses_by_leader[log.leader].append((log.topic, log.index))
    requests = [(leader, partial(_read, addresses, from_ms)) for leader, addresses in addresses_by_leader.items()]
    return {address: result for read in ask_each(cluster, requests) if read for address, result in read.items()}


async def _read(addresses: list[TopicPartition], from_ms: int, connection: Connection) -> _Read:
    read: _Read = {}
    for address, offset in (await offsets(connection, addresses, from_ms)).items():
        if offset < 0:  # Nothing was written since. This is the usual case, and costs one request to each broker.
            read[address] = [], True
        else:
            excerpt, next_offset = await scan(connection, address, offset, LETTERS_MAX)
            read[address] = [copy for copy in excerpt.records if isinstance(copy, Record)], next_offset >= excerpt.log_end
    return read
