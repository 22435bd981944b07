"""The drill that adds a consumer to a group which has one for each partition."""

import threading
import time
import uuid
from collections.abc import Collection, Sequence
from contextlib import ExitStack

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient
from tinykraft_cluster.values import Cluster

from demo import clients
from demo.drills import playground, texts
from demo.drills.drill import SHORT_SECONDS, Drill, Facts, Outcome
from demo.errors import DemoError
from demo.installation import PROGRAM
from demo.prepare import PARTITIONS

GROUP = "four-consumers"
RECORDS = 30
POLL_SECONDS = 0.1
SESSION_TIMEOUT_MS = 6000
# Members learn of a rebalance by their next heartbeat.
HEARTBEAT_INTERVAL_MS = 200
HELPS, IDLES, REFUSED = range(3)


class Member:
    """A consumer of the group, in a thread of its own; a context manager."""

    def __init__(self, bootstrap_servers: str, topic: str, name: str) -> None:
        self.name = name
        self.values: list[bytes] = []
        # The group is full.
        self.is_refused = False
        settings = {
            "group.id": GROUP,
            "client.id": name,
            "auto.offset.reset": "earliest",
            "session.timeout.ms": SESSION_TIMEOUT_MS,
            "heartbeat.interval.ms": HEARTBEAT_INTERVAL_MS,
        }
        self._consumer = Consumer(clients.for_consumer(bootstrap_servers, settings))
        self._consumer.subscribe([topic])
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> "Member":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stop.is_set():
            message = self._consumer.poll(POLL_SECONDS)
            if message is None:
                continue
            error, value = message.error(), message.value()
            if error is not None:
                if error.code() == KafkaError.GROUP_MAX_SIZE_REACHED:
                    self.is_refused = True
            elif isinstance(value, bytes):
                self.values.append(value)
        self._consumer.close()


def four_consumers(drill: Drill) -> Outcome:
    servers = drill.layout.bootstrap_servers
    topic = playground.ensure(servers, drill.replicas)
    with ExitStack() as stack:
        stack.callback(_delete_group, servers)
        members = [stack.enter_context(Member(servers, topic, f"consumer-{number}")) for number in range(1, PARTITIONS + 1)]
        _wait_for_shares(drill, members)
        members.append(stack.enter_context(Member(servers, topic, f"consumer-{len(members) + 1}")))
        shares = _wait_for_shares(drill, members)
        written = _write(servers, topic)
        read = _wait_until_read(members, written)
    each = " + ".join(str(len(one)) for one in read)
    drill.tell(texts.RECORDS_READ, written=len(written), read=each)
    answer = use_of_last(shares, refused=members[-1].is_refused)
    twice, unread = compare(written, read)
    facts: Facts = {
        "consumers": len(shares),
        "records": len(written),
        "read_by_each": each,
        "read_twice": twice,
        "unread": unread,
    }
    return Outcome(answer, answer == IDLES and sum(shares) == PARTITIONS and not twice and not unread, facts)


def compare(written: Collection[bytes], read: Sequence[Sequence[bytes]]) -> tuple[int, int]:
    """How many records were read again, and how many by no consumer."""
    distinct = len(set().union(*read))
    return sum(map(len, read)) - distinct, len(written) - distinct


def use_of_last(shares: Sequence[int], *, refused: bool) -> int:
    """From the number of partitions of each consumer."""
    if refused:
        return REFUSED
    return IDLES if 0 in shares else HELPS


def _wait_for_shares(drill: Drill, members: Sequence[Member]) -> list[int]:
    """How many partitions each consumer has, once all are divided among those that were not refused."""

    def is_divided(look: Cluster) -> bool:
        shares = _shares(look)
        expected = sum(not one.is_refused for one in members)
        return len(shares) == expected and sum(shares.values()) >= PARTITIONS

    shares = _shares(drill.view.watch(is_divided, SHORT_SECONDS, f"{len(members)} consumers share the partitions"))
    drill.tell(texts.SHARES, shares=", ".join(f"{name}: {count}" for name, count in sorted(shares.items())))
    return list(shares.values())


def _shares(look: Cluster) -> dict[str, int]:
    """Consumer -> number of its partitions; nothing during a rebalance."""
    group = look.groups.get(GROUP)
    return {one.client_id: len(one.assignment) for one in group.members} if group is not None and group.state == "Stable" else {}


def _write(bootstrap_servers: str, topic: str) -> set[bytes]:
    """New records in all partitions."""
    producer = Producer(clients.for_producer(bootstrap_servers))
    written = {uuid.uuid4().bytes for _ in range(RECORDS)}
    for number, value in enumerate(written):
        producer.produce(topic, value, partition=number % PARTITIONS)
    if producer.flush(SHORT_SECONDS):
        raise DemoError(f"the records did not reach {topic} within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
    return written


def _wait_until_read(members: Sequence[Member], written: Collection[bytes]) -> list[list[bytes]]:
    """Which of the records each consumer has read, once all of them are read or time is short."""
    deadline = time.monotonic() + SHORT_SECONDS
    while time.monotonic() < deadline and not set(written) <= {value for one in members for value in one.values}:
        time.sleep(POLL_SECONDS)
    return [[value for value in one.values if value in written] for one in members]


def _delete_group(bootstrap_servers: str) -> None:
    admin = AdminClient(clients.for_producer(bootstrap_servers))
    try:
        admin.delete_consumer_groups([GROUP], request_timeout=SHORT_SECONDS)[GROUP].result()
    except KafkaException as error:
        if error.args[0].code() != KafkaError.GROUP_ID_NOT_FOUND:
            raise
