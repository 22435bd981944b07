"""Dead letters: which are still open, and what staff do about them.

A letter is a record in `<topic>.<group>.dlt` (`servicekit.consuming.dead_letters`), and open until there is a decision about it.
A replay lets the group's own service handle the original record again; no other group is asked (`docs/adr/0034`).
"""

import logging
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass

from django.conf import settings
from servicekit.rest.problems import Unavailable
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.records import Excerpt, before
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.accounts.models import User
from board_web.clients import board
from board_web.console.brokers import ask_each, ask_leader
from board_web.console.models import Decision

log = logging.getLogger(__name__)
SUFFIX = ".dlt"
# Of each partition, and of partitions that have letters.
LETTERS_MAX, PARTITIONS_MAX = 25, 30
Address = tuple[str, int, int]
# How a consumer begins the reason when it could read the event (`servicekit.consuming.runner`).
EFFECT_FAILED = "the effect failed"


@dataclass(frozen=True)
class Letter:
    """`origin` is the address of the record; `reason` may quote it, so it is for staff."""

    topic: str
    topic_id: str
    partition: int
    offset: int
    group: str
    origin: Address | None
    at_ms: int
    reason: str

    @property
    def was_read(self) -> bool:
        return self.reason.startswith(EFFECT_FAILED)

    @property
    def can_be_replayed(self) -> bool:
        return self.origin is not None and self.group in services()


def services() -> dict[str, str]:
    """The groups that handle a record again when they are asked, and where."""
    return {group: getattr(settings, name) for group, name in settings.REPLAYING.items()}


def group_of(topic: str, groups: Iterable[str]) -> str:
    """The group that a topic of dead letters belongs to. Names may contain dots, so the known groups are tried first."""
    return next((name for name in groups if topic.endswith(f".{name}{SUFFIX}")), topic.split(".")[-2])


@dataclass(frozen=True)
class _Pile:
    """The letters of one partition; at least one of them is open."""

    partition: Partition
    offsets: range
    done: frozenset[int]

    @property
    def newest(self) -> int:
        """The offset of the newest open letter."""
        return next(offset for offset in reversed(self.offsets) if offset not in self.done)


def counts(cluster: Cluster) -> dict[str, int]:
    """How many open letters each group has."""
    found = Counter[str]()
    for pile in _piles(cluster):
        found[group_of(pile.partition.topic, cluster.groups)] += len(pile.offsets) - len(pile.done)
    return dict(found)


def _piles(cluster: Cluster) -> list[_Pile]:
    with_letters = {
        (one.topic_id, one.index): (one, range(one.log_start, one.log_end))
        for one in cluster.partitions.values()
        if one.topic.endswith(SUFFIX) and one.log_start is not None and one.log_end is not None and one.log_end > one.log_start
    }
    done = defaultdict[tuple[str, int], set[int]](set)
    if with_letters:
        decided = Decision.objects.filter(topic_id__in={topic_id for topic_id, _ in with_letters})
        for topic_id, index, offset in decided.values_list("topic_id", "partition", "offset"):
            if (topic_id, index) in with_letters and offset in with_letters[topic_id, index][1]:
                done[topic_id, index].add(offset)
    piles = [_Pile(partition, offsets, frozenset(done[key])) for key, (partition, offsets) in with_letters.items()]
    return [pile for pile in piles if len(pile.done) < len(pile.offsets)]


def newest(cluster: Cluster) -> tuple[list[Letter], bool]:
    """The newest open letters of all groups, and whether every leader has answered."""
    piles = _piles(cluster)[:PARTITIONS_MAX]
    responses = ask_each(
        cluster, [(-1 if pile.partition.leader is None else pile.partition.leader, _read(pile)) for pile in piles]
    )
    found = [
        letter_of(pile.partition, record, cluster.groups)
        for pile, excerpt in zip(piles, responses, strict=True)
        if excerpt is not None
        for record in excerpt.records
        if isinstance(record, Record) and record.offset not in pile.done
    ]
    # Where the snapshot has no offsets, nobody was asked.
    ends = [one.log_end for one in cluster.partitions.values() if one.topic.endswith(SUFFIX)]
    is_complete = bool(cluster.alive) and None not in ends and None not in responses
    return sorted(found, key=lambda one: one.at_ms, reverse=True), is_complete


def _read(pile: _Pile) -> Callable[[Connection], Awaitable[Excerpt]]:
    address, end = (pile.partition.topic, pile.partition.index), pile.newest + 1
    return lambda connection: before(connection, address, end, LETTERS_MAX)


def letter_of(partition: Partition, record: Record, groups: Iterable[str]) -> Letter:
    """Its headers say which record it is, and why it was put aside; its topic says the rest."""
    group = group_of(partition.topic, groups)
    headers = {name: (value or b"").decode("utf-8", "replace") for name, value in record.headers}
    numbers = headers.get("dlt.partition", ""), headers.get("dlt.offset", "")
    is_complete = all(number.isascii() and number.isdigit() for number in numbers)
    return Letter(
        partition.topic,
        partition.topic_id,
        partition.index,
        record.offset,
        group,
        (partition.topic.removesuffix(f".{group}{SUFFIX}"), int(numbers[0]), int(numbers[1])) if is_complete else None,
        record.timestamp,
        headers.get("dlt.reason", ""),
    )


def find(cluster: Cluster, address: Address) -> Letter | None:
    """The letter at this address, whether it is open or not; None when there is none. Raises Unavailable if a service is down."""
    topic, number, offset = address
    partition = cluster.partitions.get((topic, number))
    if partition is None or not topic.endswith(SUFFIX):
        return None
    excerpt = ask_leader(cluster, partition, lambda connection: before(connection, (topic, number), offset + 1, 1))
    if excerpt is None:
        raise Unavailable(f"the leader of {topic}-{number} does not answer")
    records = [one for one in excerpt.records if isinstance(one, Record)]
    return next((letter_of(partition, one, cluster.groups) for one in records if one.offset == offset), None)


def replay(letter: Letter, user: User) -> None:
    """The group handles the record again; done when that has succeeded.

    Raises Refused with 409 if it fails again, and Unavailable if its service is down.
    """
    assert letter.origin is not None
    topic, partition, offset = letter.origin
    board.replay(services()[letter.group], user, topic=topic, partition=partition, offset=offset)
    _decide(letter, user, Decision.Action.REPLAY)


def drop(letter: Letter, user: User) -> None:
    """Nobody will handle the record."""
    _decide(letter, user, Decision.Action.DROP)


def _decide(letter: Letter, user: User, action: Decision.Action) -> None:
    """Once: a second click changes nothing."""
    Decision.objects.get_or_create(
        topic_id=letter.topic_id,
        partition=letter.partition,
        offset=letter.offset,
        defaults={"topic": letter.topic, "action": action, "by": user},
    )
    log.info("%s of the letter %s-%d@%d by account %d", action, letter.topic, letter.partition, letter.offset, user.id)
