"""The drill (experiment) that adds a fourth consumer to a group on three partitions, under both group protocols at once.

The quiz question is whether the fourth consumer helps, idles or is refused. The result is `Outcome(index of the answer, whether
the lesson's statement holds, measurements)`. One group per protocol (classic, and KIP-848's "consumer") reads a steady stream. A
member's pause is its longest gap between two records, from the start of the fourth consumer until both groups are stable and read
again. So it is never less than the time between two writes.
"""

import threading
import time
import uuid
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from itertools import pairwise

from board_lessons.events import Event, Kind, Lane, Role
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from tinykraft_cluster.values import CLASSIC, CONSUMER, Cluster
from tinykraft_wire.client.closing import close_consumer
from tinykraft_wire.client.offers import offers_consumer_groups

from board_cli.deployment import kafka_clients
from board_cli.drills import labels, observers, playground, texts
from board_cli.drills.drill import BACK_SECONDS, SHORT_SECONDS, Drill, Facts, Outcome
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.startup.prepare import PARTITIONS
from board_cli.waiting import wait_until

GROUP = "four-consumers"
GROUPS = {CLASSIC: GROUP, CONSUMER: f"{GROUP}-new"}
RECORDS = 30
POLL_SECONDS = 0.1
SESSION_TIMEOUT_MS = 6000
HEARTBEAT_INTERVAL_MS = 200  # Classic members learn of a rebalance by their next heartbeat, and all wait for the last of them.
# Under the consumer protocol these are broker settings. `range`, the default of Kafka's clients, revokes every partition.
CLASSIC_SETTINGS = {
    "session.timeout.ms": SESSION_TIMEOUT_MS,
    "heartbeat.interval.ms": HEARTBEAT_INTERVAL_MS,
    "partition.assignment.strategy": "range",
}
TICK, TICK_MS = b"tick", 20  # The value and the interval of the steady stream's records.
HELPS, IDLES, REFUSED = range(3)  # Indexes of the answers in `board_lessons.drills`.


class Member:
    """A context manager that runs one consumer in a thread. Each protocol has its own group."""

    def __init__(self, bootstrap_servers: str, topic: str, name: str, protocol: str = CLASSIC) -> None:
        self.name, self.protocol = name, protocol
        self.lane = Lane(Role.CONSUMER, name)
        self.partitions: frozenset[tuple[str, int]] = frozenset()
        self.on_change: Callable[[], None] = lambda: None  # Called in its thread when it gets or loses partitions.
        self.values: list[bytes] = []
        self.read_at: list[float] = []  # When it read each record.
        self.revoked_at: list[float] = []  # When each partition was taken from it.
        self.is_refused = False  # The group is full, or the brokers have its protocol turned off.
        own = {"group.id": GROUPS[protocol], "group.protocol": protocol, "client.id": name}
        # With auto-commit, the next owner of a revoked partition continues where this member stopped.
        settings = kafka_clients.for_consumer(
            bootstrap_servers, own | {"auto.offset.reset": "latest", "enable.auto.commit": True}
        )
        common = {setting: value for setting, value in settings.items() if setting not in CLASSIC_SETTINGS}
        self._consumer = Consumer((common | CLASSIC_SETTINGS) if protocol == CLASSIC else common)
        self._consumer.subscribe([topic], on_assign=self._assigned, on_revoke=self._revoked)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> "Member":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _assigned(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self.partitions |= {(partition.topic, partition.partition) for partition in partitions}
        self.on_change()

    def _revoked(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self.revoked_at += [time.monotonic()] * len(partitions)
        self.partitions -= {(partition.topic, partition.partition) for partition in partitions}
        self.on_change()

    def _run(self) -> None:
        while not self._stop.is_set():
            message = self._consumer.poll(POLL_SECONDS)
            if message is None:
                continue
            error, value = message.error(), message.value()
            if error is not None:
                if error.code() in (KafkaError.GROUP_MAX_SIZE_REACHED, KafkaError._FATAL):
                    self.is_refused = True
            elif isinstance(value, bytes):
                self.read_at.append(time.monotonic())
                self.values.append(value)
        close_consumer(self._consumer)


Teams = dict[str, list[Member]]  # Protocol -> the members of its group.
Shares = dict[str, dict[str, int]]  # Protocol -> member's name -> its number of partitions. Unrelated to Kafka's share groups.


def four_consumers(drill: Drill) -> Outcome:
    """Start a consumer per partition, add one more and measure the pauses, then check that new records are read exactly once."""
    servers = drill.layout.bootstrap_servers
    topic = playground.ensure(servers, drill.replicas)
    has_kip_848 = offers_consumer_groups(servers, kafka_clients.security(servers), SHORT_SECONDS)
    teams: Teams = {protocol: [] for protocol in GROUPS if has_kip_848 or protocol == CLASSIC}
    with ExitStack() as stack:
        for protocol in teams:
            stack.callback(_delete_group, servers, GROUPS[protocol])

        def grow(size: int, *, is_drawn: bool = False) -> Shares:
            """Start members until each group has `size`, and wait for the rebalance."""
            for protocol, members in teams.items():
                while len(members) < size:
                    members.append(stack.enter_context(Member(servers, topic, f"consumer-{len(members) + 1}", protocol)))
                if is_drawn:
                    _draw(drill, members[-1], Event(members[-1].lane, Kind.NOTE, labels.STARTED))
                    _draw_partitions(drill, members[-1:])
            return _wait_for_shares(drill, teams)

        with _ticking(servers, topic):
            initial_shares = grow(PARTITIONS)
            teams = {protocol: teams[protocol] for protocol in initial_shares}  # Drops a group that has refused all its members.
            if CONSUMER not in teams:
                drill.report(texts.ONLY_CLASSIC)
            _draw_partitions(drill, [member for members in teams.values() for member in members])
            drill.report(texts.FOURTH_JOINS, milliseconds=TICK_MS)
            began = time.monotonic()
            shares = grow(PARTITIONS + 1, is_drawn=True)
            pauses = _pauses(drill, teams, shares, began)
        new_values = _write(servers, topic)
        reads_by_group = [_wait_until_read(members, new_values) for members in teams.values()]
        for members, reads in zip(teams.values(), reads_by_group, strict=True):
            for member, values in zip(members, reads, strict=True):
                member.on_change = lambda: None  # The rebalances when the members leave are no part of the experiment.
                kind = Kind.READ if values else Kind.NOTE
                _draw(drill, member, Event(member.lane, kind, labels.filled(labels.RECORDS, count=len(values))))
    read_by_each = " + ".join(str(len(values)) for values in reads_by_group[-1])  # The report shows only the last group.
    drill.report(texts.RECORDS_READ, written=len(new_values), read=read_by_each)
    answers = {use_of_last(list(shares[name].values()), refused=team[-1].is_refused) for name, team in teams.items()}
    answer = answers.pop() if len(answers) == 1 else None  # No answer fits if the two protocols disagree.
    comparisons = [compare(new_values, values) for values in reads_by_group]
    read_twice = sum(duplicates for duplicates, _ in comparisons)
    unread = sum(gaps for _, gaps in comparisons)
    facts: Facts = {
        "consumers": min(map(len, shares.values())),
        "records": len(new_values),
        "read_by_each": read_by_each,
        "read_twice": read_twice,
        "unread": unread,
        **pauses,
    }
    is_divided = all(sum(counts.values()) == PARTITIONS for counts in shares.values())
    return Outcome(answer, answer == IDLES and is_divided and not read_twice and not unread, facts)


def _draw(drill: Drill, member: Member, *events: Event) -> None:
    """Draw in the timeline of the member's group."""
    chart = labels.filled(labels.GROUP_WITH, protocol=member.protocol)
    drill.picture.draw(*(replace(event, chart=chart) for event in events))


def _draw_partitions(drill: Drill, members: Sequence[Member]) -> None:
    """Draw the partitions of these members now, and whenever they change."""

    def draw(member: Member) -> None:
        _draw(drill, member, *observers.assigned(member.lane, member.partitions))

    for member in members:
        member.on_change = partial(draw, member)
        member.on_change()


def compare(written: Collection[bytes], read: Sequence[Sequence[bytes]]) -> tuple[int, int]:
    """Return how many records were read twice, and how many were not read."""
    distinct = len(set().union(*read))
    return sum(map(len, read)) - distinct, len(written) - distinct


def use_of_last(shares: Sequence[int], *, refused: bool) -> int:
    """Choose the answer: what became of the last consumer, given the number of partitions of each consumer."""
    if refused:
        return REFUSED
    return IDLES if 0 in shares else HELPS


def longest_pause(read_at: Sequence[float], began: float) -> float:
    """Return the longest gap between two reads, of those that end after `began`."""
    return max((second - first for first, second in pairwise(read_at) if second > began), default=0.0)


def _pauses(drill: Drill, teams: Teams, shares: Shares, began: float) -> Facts:
    """Measure the first three members' revocations and pauses. A member that is left without a partition has no pause."""
    facts: Facts = {}
    for protocol, members in teams.items():
        old_members = members[:PARTITIONS]
        revoked = sum(at > began for member in old_members for at in member.revoked_at)
        owners = [member for member in old_members if shares[protocol].get(member.name)]
        seconds = max((longest_pause(owner.read_at[:], began) for owner in owners), default=0.0)  # A copy, as the list grows.
        drill.report(texts.PAUSED, protocol=protocol, revoked=revoked, milliseconds=round(seconds * 1000))
        facts |= {f"{protocol}_revoked": revoked, f"{protocol}_pause_ms": round(seconds * 1000)}
    return facts


def _wait_for_shares(drill: Drill, teams: Teams) -> Shares:
    """Wait until all partitions are assigned and being read. A group that has rejected all its members is left out."""

    def member_counts() -> dict[str, int]:
        counts = {protocol: sum(not member.is_refused for member in members) for protocol, members in teams.items()}
        return {protocol: count for protocol, count in counts.items() if count or protocol == CLASSIC}

    def is_divided(snapshot: Cluster) -> bool:
        groups = [(_shares(snapshot, protocol), count) for protocol, count in member_counts().items()]
        return all(len(shares) == count and sum(shares.values()) >= PARTITIONS for shares, count in groups)

    # The timeout is long, because each step of a KIP-848 rebalance takes a heartbeat, which some clusters space 15 s apart.
    snapshot = drill.view.watch(is_divided, BACK_SECONDS, f"{len(teams[CLASSIC])} consumers share the partitions")
    shares = {protocol: _shares(snapshot, protocol) for protocol in member_counts()}
    stable_at = time.monotonic()
    for protocol, by_member in shares.items():
        text = ", ".join(f"{name}: {count}" for name, count in sorted(by_member.items()))
        drill.report(texts.SHARES, shares=f"{text} (group.protocol={protocol})")
    owners = [member for protocol, by_member in shares.items() for member in teams[protocol] if by_member.get(member.name)]
    if not wait_until(
        lambda: all(owner.read_at and owner.read_at[-1] > stable_at for owner in owners), SHORT_SECONDS, POLL_SECONDS
    ):
        raise CliError(f"the consumers read nothing within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
    return shares


def _shares(snapshot: Cluster, protocol: str) -> dict[str, int]:
    """Return the number of partitions of each consumer, or nothing during a rebalance."""
    group = snapshot.groups.get(GROUPS[protocol])
    members = group.members if group is not None and group.state == "Stable" else ()
    return {member.client_id: len(member.assignment) for member in members}


@contextmanager
def _ticking(bootstrap_servers: str, topic: str) -> Iterator[None]:
    """Write a record to each partition every TICK_MS during the block."""
    producer, stop = Producer(kafka_clients.for_producer(bootstrap_servers, {"linger.ms": 0})), threading.Event()

    def tick() -> None:
        while not stop.wait(TICK_MS / 1000):
            for partition in range(PARTITIONS):
                producer.produce(topic, TICK, partition=partition)
            producer.poll(0)

    thread = threading.Thread(target=tick, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    producer.flush(SHORT_SECONDS)


def _write(bootstrap_servers: str, topic: str) -> set[bytes]:
    """Write RECORDS unique records across all partitions, and return their values."""
    producer = Producer(kafka_clients.for_producer(bootstrap_servers))
    written = {uuid.uuid4().bytes for _ in range(RECORDS)}
    for number, value in enumerate(written):
        producer.produce(topic, value, partition=number % PARTITIONS)
    if producer.flush(SHORT_SECONDS):
        raise CliError(f"the records did not reach {topic} within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
    return written


def _wait_until_read(members: Sequence[Member], written: Collection[bytes]) -> list[list[bytes]]:
    """Wait until all records are read or the timeout passes, and return which of them each member has read."""
    wait_until(lambda: set(written) <= {value for member in members for value in member.values}, SHORT_SECONDS, POLL_SECONDS)
    return [[value for value in member.values if value in written] for member in members]


def _delete_group(bootstrap_servers: str, group: str) -> None:
    admin = AdminClient(kafka_clients.for_producer(bootstrap_servers))
    try:
        admin.delete_consumer_groups([group], request_timeout=SHORT_SECONDS)[group].result()
    except KafkaException as error:
        if error.args[0].code() != KafkaError.GROUP_ID_NOT_FOUND:
            raise
