"""Drills (experiments) with Kafka producers: bootstrapping from one address, replication to three brokers, and `acks`.

Each drill settles a quiz question of `board_lessons.drills`, and returns `Outcome(answer, whether the lesson's statement holds,
measurements)`. The answer is one of the indexes defined above the drill, or None if none fits. `Writer.write` produces one
record, and returns the seconds until its acknowledgement, or None on failure. `drill.view` polls the cluster.
"""

import uuid
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from board_lessons.events import Event, Kind, Lane, Role
from confluent_kafka import ElectionType, TopicPartition
from confluent_kafka.admin import AdminClient
from tinykraft_cluster.values import Cluster, Partition

from board_cli.deployment import kafka_clients
from board_cli.drills import labels, playground, texts
from board_cli.drills.direct import Writer
from board_cli.drills.drill import POLL_SECONDS, SHORT_SECONDS, Drill, Outcome
from board_cli.drills.step_events import CLIENT
from board_cli.drills.view import has_left_isr
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.waiting import attempts

SESSION_SECONDS = 40.0  # A follower that hangs leaves the ISR when its session expires, after about nine seconds.
AT_ONCE_SECONDS = 3.0  # Anything faster counts as immediate.
END_BYTES = 64 << 10  # A new record is within this distance of a segment's end, because only drills write to these topics.

CANNOT_WRITE, NEEDS_ALL_ADDRESSES, CAN_WRITE = range(3)  # What a client with only one bootstrap address can do.


def one_address(drill: Drill) -> Outcome:
    """Write to a partition with a client whose only bootstrap address is a broker that does not lead that partition."""
    topic = playground.ensure(drill.layout.bootstrap_servers, drill.replicas)
    partition = _led_by(drill, topic, _last_preferred_leader(drill, topic))
    non_leader = next(node for node in drill.layout.broker_ids if node != partition.leader)
    address = drill.layout.broker_address(non_leader)
    drill.draw_roles(topic, partition.index)
    drill.picture.draw(Event(CLIENT, Kind.NOTE, labels.filled(labels.KNOWS_ONLY, broker=non_leader)))
    drill.report(texts.ONE_ADDRESS, address=address, partition=f"{topic}-{partition.index}", leader=partition.leader)
    writer = Writer(address, topic, partition.index)
    brokers = writer.known_brokers()
    drill.report(texts.ADDRESSES_LEARNED, broker=non_leader, brokers=", ".join(map(str, brokers)))
    seconds_with_one = writer.write(b"one address")
    if seconds_with_one is None:  # Try all addresses, to tell a missing address from a broken cluster.
        seconds_with_all = Writer(drill.layout.bootstrap_servers, topic, partition.index).write(b"all")
    else:
        seconds_with_all = seconds_with_one
        drill.report(texts.WRITTEN, leader=partition.leader, milliseconds=round(seconds_with_one * 1000))
    answer = reach(seconds_with_one, seconds_with_all)
    return Outcome(answer, answer == CAN_WRITE, {"leader": partition.leader or 0, "addresses_learned": len(brokers)})


def reach(with_one: float | None, with_all: float | None) -> int:
    """Choose the answer from the durations of a write with one bootstrap address and with all. None is a failed write."""
    if with_one is not None:
        return CAN_WRITE
    return CANNOT_WRITE if with_all is None else NEEDS_ALL_ADDRESSES


def _last_preferred_leader(drill: Drill, topic: str) -> int:
    """Return the highest id among the preferred leaders: 3, as in the drill's question, unless the brokers have changed."""
    snapshot = drill.view.watch(lambda snapshot: (topic, 0) in snapshot.partitions, SHORT_SECONDS, f"{topic} exists")
    return max(partition.replicas[0] for partition in snapshot.partitions.values() if partition.topic == topic)


def _led_by(drill: Drill, topic: str, wanted: int) -> Partition:
    """Wait until `wanted` and another broker both lead partitions, as the question assumes. Return one that `wanted` leads."""

    def by_leader(snapshot: Cluster) -> dict[int, Partition]:
        partitions = [partition for partition in snapshot.partitions.values() if partition.topic == topic]
        return {partition.leader: partition for partition in partitions if partition.leader is not None}

    admin = AdminClient(kafka_clients.for_producer(drill.layout.bootstrap_servers))
    partitions = [TopicPartition(*place) for place in drill.view.ends(topic)]

    def is_spread(snapshot: Cluster) -> bool:
        if by_leader(snapshot).keys() > {wanted}:  # A proper superset: `wanted` and at least one other broker lead.
            return True
        # Earlier drills may have moved the leaders. A preferred election moves each back to its partition's first replica.
        admin.elect_leaders(ElectionType.PREFERRED, partitions).result(SHORT_SECONDS)
        return False

    goal = f"broker {wanted} and another one lead partitions of {topic}"
    return by_leader(drill.view.watch(is_spread, SHORT_SECONDS, goal))[wanted]


ON_ONE, ON_TWO, ON_THREE = range(3)  # On how many brokers a record is stored.


def three_copies(drill: Drill) -> Outcome:
    """Look for a record in the files of each broker."""
    topic = playground.ensure(drill.layout.bootstrap_servers, drill.replicas)
    text = f"record {uuid.uuid4()}"
    drill.draw_roles(topic)
    drill.picture.draw(Event(CLIENT, Kind.WRITE, labels.RECORD))
    if Writer(drill.layout.bootstrap_servers, topic, 0).write(text.encode()) is None:
        raise CliError(f"{topic} did not take a record within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
    drill.report(texts.RECORD_WRITTEN, value=text, topic=topic)
    directories = {node: drill.layout.broker_directory(node) / f"{topic}-0" for node in drill.layout.broker_ids}
    for _ in attempts(AT_ONCE_SECONDS, POLL_SECONDS):
        files = {broker: path for broker, directory in directories.items() if (path := _file_with(text.encode(), directory))}
        if len(files) == len(directories):
            break
    for broker, path in files.items():
        drill.report(texts.COPY_FOUND, broker=broker, path=path.relative_to(drill.layout.broker_directory(broker).parent))
    answer = copies(len(files))
    return Outcome(answer, answer == ON_THREE, {"copies": len(files), "brokers": ", ".join(map(str, files))})


def copies(count: int) -> int:
    if not count:
        raise CliError("the record is acknowledged, and no broker has it in its files")
    return (ON_ONE, ON_TWO, ON_THREE)[count - 1]


def _file_with(text: bytes, directory: Path) -> Path | None:
    """Return the newest segment if the text is near its end, and otherwise None."""
    for path in sorted(directory.glob("*.log"))[-1:]:  # The newest segment, if there is any.
        with path.open("rb") as segment:
            segment.seek(max(0, path.stat().st_size - END_BYTES))
            return path if text in segment.read() else None
    return None


ALL_AT_ONCE, WITHOUT_FOLLOWERS, NOBODY_ASKED = range(3)  # Which writes return at once: all three, acks=0 and 1, or only acks=0.
ACKS = ("0", "1", "all")


def acks(drill: Drill) -> Outcome:
    """Write with each `acks` setting at the same time, while a follower is suspended."""
    servers = drill.layout.bootstrap_servers
    topic = playground.ensure(servers, drill.replicas)
    writers = {name: Writer(servers, topic, 0, name) for name in ACKS}
    for writer in writers.values():
        writer.write(b"connected")  # Connects now, so that the measured write does not include that time.
    drill.draw_roles(topic)
    follower = drill.follower(topic)
    durations: dict[str, float | None] = {}
    has_left = False
    drill.view.report_changes()  # Takes the snapshot against which later changes are reported.
    # The order matters: the pool waits for its writers on exit, so the broker must be resumed first.
    with ThreadPoolExecutor(len(writers)) as pool, drill.suspended(follower):
        drill.report(texts.THREE_WRITES, partition=f"{topic}-0")
        drill.picture.draw(*(Event(Lane(Role.PRODUCER, f"acks={name}"), Kind.WRITE, labels.RECORD) for name in ACKS))
        drill.picture.draw(*(Event(Lane(Role.PRODUCER, f"acks={name}"), Kind.WAITING, labels.WAITS) for name in ACKS[1:]))
        futures = {pool.submit(writer.write, name.encode(), SESSION_SECONDS): name for name, writer in writers.items()}
        for future in as_completed(futures):
            name = futures[future]
            durations[name] = seconds = future.result()
            if seconds is None:
                drill.report(texts.NOT_ACKNOWLEDGED, acks=name, seconds=SESSION_SECONDS)
            elif name == "0":
                drill.report(texts.NOT_WAITED)
            else:
                # A snapshot waits for the suspended broker until its timeout, which must not be drawn as part of the write.
                with drill.at_this_moment():
                    if seconds > AT_ONCE_SECONDS:  # Report the ISR change before the acknowledgement that waited for it.
                        shrunk = drill.view.poll_until(lambda snapshot: has_left_isr(snapshot, follower), SHORT_SECONDS)
                        has_left = shrunk is not None
                    drill.report(texts.ACKNOWLEDGED, acks=name, seconds=seconds)
    facts = {f"acks_{name}_seconds": round(seconds, 3) for name, seconds in durations.items() if seconds is not None}
    answer = answered_at_once(durations)
    # The lesson holds only if acks=all was acknowledged after the follower left the ISR; otherwise it waited for something else.
    return Outcome(answer, answer == WITHOUT_FOLLOWERS and has_left, facts)


def answered_at_once(took: Mapping[str, float | None]) -> int | None:
    """Choose the answer from the seconds until the acknowledgement for each `acks` setting."""
    quick_acks = tuple(name for name in ACKS if (seconds := took[name]) is not None and seconds < AT_ONCE_SECONDS)
    return {ACKS: ALL_AT_ONCE, ("0", "1"): WITHOUT_FOLLOWERS, ("0",): NOBODY_ASKED}.get(quick_acks)
