"""The five failure experiments ("stories") of the browser playground's lessons.

In a lesson the user predicts what a fault will do. The story then injects the fault into the live simulated cluster, measures the
effect, repairs everything, and returns a `Verdict` with the answer that came true. Stories are generators that yield the steps
they wait for on the simulated clock. An answer such as "moment" is the key of a choice whose text is in `web/texts.json`.
Each story starts on a healthy cluster, because its caller first runs `Stage.put_back`.
"""

from collections.abc import Callable, Generator
from dataclasses import dataclass, field
from typing import Any

from simulation.producer import Pace, Producer
from simulation.script import Step
from tinykraft.client import ClientConnection
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from playground.live import GROUPS, PARTITIONS, TOPIC, Live

POLL_MS = 5
# A producer that writes almost continuously shows how long writes are interrupted.
EAGER = Pace(records_max=1, pause_ms_max=60, long_every=2, filler_max=10, filler_long=10)
MOMENT_MS = 1000  # An interruption shorter than this counts as brief.
AT_ONCE_MS = 100  # A delay shorter than this counts as none.
WATCHED_MS = 3000  # How long the producer goes on writing after the cluster has reacted to a fault.
AWAY_MS = 6000  # How long killed brokers stay down.
BACK_MS = 30_000  # The longest wait for the cluster to recover.


@dataclass
class Verdict:
    """The result of a story: the name of the correct answer, and the measured values that the page's texts quote.

    No story returns the answer "lost". `tab.Tab.update` gives that answer when the simulation finds a broken guarantee.
    """

    answer: str
    figures: dict[str, Any] = field(default_factory=dict)


Story = Generator[Step, Any, Verdict]


class Stage:
    """Helpers for stories. `silences_ms` has each partition's longest gap between two acknowledgements."""

    def __init__(self, live: Live) -> None:
        self.live = live
        self.simulation = live.simulation
        self._writer: Producer | None = None
        self._counts = [0] * PARTITIONS
        self._last_ack_ms = [0] * PARTITIONS
        self.silences_ms = [0] * PARTITIONS
        self._acknowledged_before = 0  # The number of records that were acknowledged before the producer started.

    @property
    def now_ms(self) -> int:
        return self.simulation.clock.now_ms

    def sleep(self, duration_ms: int) -> Step:
        # A `Step` is a function that gets a callback, and calls it when the story may continue.
        return lambda resume: self.simulation.later(duration_ms, lambda: resume(None))

    def until(self, holds: Callable[[], object], within_ms: int = BACK_MS) -> Generator[Step, Any, int]:
        """Wait until the condition holds or `within_ms` have passed, and return the time waited."""
        began_ms = self.now_ms
        while not holds() and self.now_ms - began_ms < within_ms:
            yield self.sleep(POLL_MS)
        return self.now_ms - began_ms

    def _acknowledged(self, index: int) -> int:
        assert self.live.topic_id is not None
        partition = self.live.under_test.oracle.partition(self.live.topic_id, index)  # The oracle records all acknowledgements.
        return len(partition.acknowledged) + partition.expired  # `expired` counts those that retention has deleted since.

    def write(self) -> None:
        """Start a producer that writes continuously to every partition."""
        self._writer = self.live.writer(f"eager-{self.now_ms}", EAGER)
        self._acknowledged_before = sum(map(self._acknowledged, range(PARTITIONS)))
        self.measure()
        self._track_gaps()

    def measure(self) -> None:
        """Reset the measured gaps between acknowledgements."""
        self._last_ack_ms, self.silences_ms = [self.now_ms] * PARTITIONS, [0] * PARTITIONS

    def _track_gaps(self) -> None:
        assert self._writer is not None
        for index in range(PARTITIONS):
            count = self._acknowledged(index)
            if count != self._counts[index]:
                self._counts[index], self._last_ack_ms[index] = count, self.now_ms
            self.silences_ms[index] = max(self.silences_ms[index], self.now_ms - self._last_ack_ms[index])
        if not self._writer.stopping:
            self.simulation.later(POLL_MS, self._track_gaps)

    def written(self) -> dict[str, int]:
        """Stop the producer, and return the numbers of records that were acknowledged and lost."""
        assert self._writer is not None
        self._writer.stopping = True
        snapshot = self.live.cluster.snapshot()
        return {"written": sum(map(self._acknowledged, range(PARTITIONS))) - self._acknowledged_before, "lost": snapshot["lost"]}

    def put_back(self) -> Generator[Step, Any, int]:
        """Repair all faults and restore the preferred leaders. Returns how long the replicas took to be in sync."""
        self.live.restore()
        took_ms = yield from self.until(self.live.is_whole)
        yield from self.until(self.live.is_balanced)
        return took_ms


def leader_dies(stage: Stage) -> Story:
    """Kill the leader of partition 0 while a producer writes to it."""
    live = stage.live
    stage.write()
    yield stage.sleep(500)
    stage.measure()
    old_leader = live.cluster.leader(TOPIC, 0)
    assert old_leader is not None, "everything was put back before"
    live.kill(old_leader)
    elected_ms = yield from stage.until(lambda: live.cluster.leader(TOPIC, 0) not in (None, old_leader))
    new_leader = live.cluster.leader(TOPIC, 0)
    yield stage.sleep(WATCHED_MS)
    silence_ms, totals = stage.silences_ms[0], stage.written()
    back_ms = yield from stage.put_back()
    answer = "moment" if silence_ms < MOMENT_MS else "long"
    figures = {"before": old_leader, "after": new_leader, "elected_ms": elected_ms, "silence_ms": silence_ms, "back_ms": back_ms}
    return Verdict(answer, {**figures, **totals})


def follower_behind(stage: Stage) -> Story:
    """Cut the network between a leader and a follower. Neither may be the controller, which would declare the other dead."""
    live = stage.live
    stage.write()
    yield stage.sleep(500)
    controller = live.cluster.controller()
    index = next(number for number in range(PARTITIONS) if live.cluster.leader(TOPIC, number) != controller)
    leader = live.cluster.leader(TOPIC, index)
    assert leader is not None, "everything was put back before"
    follower = next(node_id for node_id in live.under_test.nodes if node_id not in (leader, controller))
    stage.measure()
    live.part(leader, follower)
    yield from stage.until(lambda: follower not in live.cluster.isr(TOPIC, index))
    yield stage.sleep(WATCHED_MS)
    silence_ms, totals = stage.silences_ms[index], stage.written()
    missed_records = (live.cluster.end(leader, TOPIC, index) or 0) - (live.cluster.end(follower, TOPIC, index) or 0)
    back_ms = yield from stage.put_back()
    noticed_answer = "moment" if silence_ms < WATCHED_MS else "stops"  # Writes went on without the follower, or never did.
    answer = "unnoticed" if silence_ms < AT_ONCE_MS else noticed_answer
    figures = {"index": index, "leader": leader, "follower": follower, "silence_ms": silence_ms, "missed": missed_records}
    return Verdict(answer, {**figures, "back_ms": back_ms, **totals})


def no_majority(stage: Stage) -> Story:
    """Kill two of the three brokers, and later restart one of them."""
    live = stage.live
    stage.write()
    yield stage.sleep(500)
    survivor = live.cluster.leader(TOPIC, 0)
    for node_id in live.under_test.nodes:
        if node_id != survivor:
            live.kill(node_id)
    yield stage.sleep(MOMENT_MS)  # Let the responses in flight arrive.
    count_at_outage = live.cluster.snapshot()["acknowledged"]
    yield stage.sleep(AWAY_MS)
    acknowledged_alone = live.cluster.snapshot()["acknowledged"] - count_at_outage
    restarted_id = next(node_id for node_id in live.under_test.nodes if node_id != survivor)
    live.start(restarted_id)
    count_at_restart = live.cluster.snapshot()["acknowledged"]
    resumed_ms = yield from stage.until(lambda: live.cluster.snapshot()["acknowledged"] > count_at_restart)
    yield stage.sleep(WATCHED_MS)
    totals = stage.written()
    yield from stage.put_back()
    answer = "alone" if acknowledged_alone else "waits"  # "alone": the last broker acknowledged writes without the other two.
    figures = {"last": survivor, "second": restarted_id, "away_ms": AWAY_MS, "taken": acknowledged_alone}
    return Verdict(answer, {**figures, "resumed_ms": resumed_ms, **totals})


def coordinator_dies(stage: Stage) -> Story:
    """Kill the coordinator of a consumer group, and see whether the group can still commit, and whether it rereads records."""
    live, group = stage.live, GROUPS[0]
    member = next(consumer for consumer in live.consumers if consumer.group == group)
    yield from stage.until(lambda: member.positions and live.cluster.coordinator(group))
    old_coordinator = live.cluster.coordinator(group)
    assert old_coordinator is not None, "everything was put back before"
    last_positions = dict(member.positions)
    reread_count = 0  # A position that moves back means that the consumer reads those records a second time.
    live.kill(old_coordinator)
    died_ms = stage.now_ms
    moved_ms = yield from stage.until(lambda: live.cluster.coordinator(group) not in (None, old_coordinator))
    commit_counts = {index: live.under_test.oracle.commits[group, TOPIC, index].count for index in range(PARTITIONS)}
    while stage.now_ms - died_ms < AWAY_MS:
        for partition, position in member.positions.items():
            reread_count += max(last_positions.get(partition, 0) - position, 0)
            last_positions[partition] = position
        yield stage.sleep(POLL_MS)
    commits = live.under_test.oracle.commits
    # Commits are numbered from 0, and `settled` is the last acknowledged one. Only commits sent after the failover count.
    has_committed = any(commits[group, TOPIC, index].settled >= count for index, count in commit_counts.items())
    new_coordinator = live.cluster.coordinator(group)
    figures = {"group": group, "before": old_coordinator, "after": new_coordinator, "moved_ms": moved_ms, "again": reread_count}
    yield from stage.put_back()
    if not has_committed:
        return Verdict("stops", figures)
    return Verdict("start" if reread_count else "goes_on", figures)  # "start": the consumer went back and reread records.


def acks(stage: Stage) -> Story:
    """Pause one follower, and time three writes with acks=0, acks=1 and acks=all."""
    live = stage.live
    leader = live.cluster.leader(TOPIC, 0)
    assert leader is not None, "everything was put back before"
    controller = live.cluster.controller()
    follower = next(node_id for node_id in live.under_test.nodes if node_id not in (leader, controller))
    live.pause(follower)
    yield stage.sleep(AT_ONCE_MS)
    began_ms = stage.now_ms
    latencies_ms = {0: 0}  # The latency by acks. acks=0 waits for nothing, and -1 means all.
    connections = [_write_with(stage, leader, acks_value, latencies_ms) for acks_value in (0, 1, -1)]
    yield from stage.until(lambda: len(latencies_ms) == len(connections))
    waited_ms = stage.now_ms - began_ms
    for connection in connections:
        connection.close()
    yield from stage.put_back()
    one_ms, all_ms = latencies_ms.get(1, waited_ms), latencies_ms.get(-1, waited_ms)  # Without a response: the whole wait.
    # The answer names the strongest `acks` that needed no wait: "all", "leader" (acks=1) or "none" (acks=0).
    answer = "all" if all_ms < AT_ONCE_MS else "leader" if one_ms < AT_ONCE_MS else "none"
    return Verdict(answer, {"hanging": follower, "one_ms": one_ms, "all_ms": all_ms})


def _write_with(stage: Stage, leader: int, acks_value: int, latencies_ms: dict[int, int]) -> ClientConnection:
    """Send one record with this `acks` value, and store its latency in `latencies_ms`. With acks=0 there is no response."""
    live, began_ms = stage.live, stage.now_ms
    assert live.topic_id is not None
    value = f"acks={'all' if acks_value < 0 else acks_value}".encode()
    data = PartitionProduceData(index=0, records=build_batch([Record(0, live.admin.wall_ms, None, value)]))
    topic = TopicProduceData(topic_id=live.topic_id, partition_data=[data])
    connection = live.admin.to(live.host(leader).name, f"acks {acks_value} at {began_ms}")

    def on_response(outcome: object) -> None:
        if isinstance(outcome, ProduceResponse) and outcome.responses[0].partition_responses[0].error_code == ErrorCode.NONE:
            latencies_ms[acks_value] = stage.now_ms - began_ms

    connection.submit(ProduceRequest(acks=acks_value, timeout_ms=BACK_MS, topic_data=[topic]), BACK_MS, on_response)
    return connection


STORIES: dict[str, Callable[[Stage], Story]] = {
    story.__name__: story for story in (leader_dies, follower_behind, no_majority, coordinator_dies, acks)
}
