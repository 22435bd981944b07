"""Sends one record from the browser playground, and times its path: to the leader, the followers and every consumer group.

`CheckedClient` is a simulated Kafka client that reports to the `oracle`, which checks the brokers' guarantees. A `Script` is a
generator that runs on the simulated clock: `yield self.send_request(request)` sends a request and evaluates to its response.
"""

from typing import NamedTuple
from uuid import UUID

from simulation.cluster import Cluster as ClusterUnderTest
from simulation.script import RETRY_MS, CheckedClient, Script
from tinykraft_wire.client.partitioner import partition_for_key
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from playground.values import Cluster, Values

ACKS_ALL = -1
TIMEOUT_MS = 10_000
# Poll every millisecond during the first SOON_MS, in which most steps happen, and less often afterwards.
POLL_MS, SOON_MS, POLL_LATER_MS = 1, 100, 20
FOLLOWED_MS = 60_000  # Stop following the record after this time, even if some replicas still lack it.
CLIENT = "you"


class Topic(NamedTuple):
    name: str
    topic_id: UUID
    partitions: int


class Journey(CheckedClient):
    """Writes and follows one record. `number` makes the client's name unique, and `record` is the key and the value."""

    def __init__(
        self, under_test: ClusterUnderTest, cluster: Cluster, topic: Topic, number: int, record: tuple[str, str]
    ) -> None:
        simulation = under_test.simulation
        super().__init__(simulation, under_test.oracle, f"{CLIENT}-{number}", under_test.brokers)
        self._cluster = cluster
        self._nodes = {host.name: node_id for node_id, host in under_test.nodes.items()}
        self._topic, self._topic_id, partitions = topic
        self._key, self._text = record
        self._began_ms = simulation.clock.now_ms
        self._partition = partition_for_key(self._key.encode(), partitions)
        self._offset: int | None = None
        # Replicas get the record before the acknowledgement reveals its offset. So until then, each broker's log end offsets are
        # kept as (ms since the start, offset), and `_write` looks up afterwards when each log grew past the record.
        self._log_ends: dict[int, list[tuple[int, int]]] = {node_id: [] for node_id in under_test.nodes}
        # Maps (what, who) to ms since the start. What: sent, refused, has (a replica), acknowledged, read (a group), given-up.
        self._steps: dict[tuple[str, str], int] = {}
        self.spawn(self._write())
        self._poll()

    def values(self) -> Values:
        """Return the record and its steps so far in time order, each with the broker or group that it concerns."""
        # If several replicas got the record within the same millisecond, list the leader first.
        leader = next((who for what, who in reversed(self._steps) if what == "sent"), None)
        copies_on_followers = {(what, who) for what, who in self._steps if what == "has" and who != leader}
        steps = sorted(self._steps, key=lambda step: (self._steps[step], step in copies_on_followers))
        return {
            "key": self._key,
            "text": self._text,
            "topic": self._topic,
            "partition": self._partition,
            "offset": self._offset,
            "steps": [{"what": what, "who": who, "after_ms": self._steps[what, who]} for what, who in steps],
        }

    @property
    def _elapsed_ms(self) -> int:
        return self.simulation.clock.now_ms - self._began_ms

    def _note(self, what: str, who: object, after_ms: int | None = None) -> None:
        self._steps.setdefault((what, str(who)), self._elapsed_ms if after_ms is None else after_ms)

    def _write(self) -> Script:
        """Send the record until it is acknowledged or FOLLOWED_MS have passed. Then note when each replica got it."""
        value = self._text.encode()
        batch = build_batch([Record(0, self.wall_ms, self._key.encode(), value)])
        while self._elapsed_ms < FOLLOWED_MS:
            leader = yield from self.leader_of(self._topic_id, self._partition)
            if leader is not None:
                self._note("sent", self._nodes[leader.host])
                data = PartitionProduceData(index=self._partition, records=batch)
                topic = TopicProduceData(topic_id=self._topic_id, partition_data=[data])
                request = ProduceRequest(acks=ACKS_ALL, timeout_ms=TIMEOUT_MS, topic_data=[topic])
                response = yield self.send_request(request, host=leader.host)
                result = response.responses[0].partition_responses[0] if isinstance(response, ProduceResponse) else None
                if result is not None and error_of(result.error_code) is ErrorCode.NONE:
                    break
                self._note("refused", self._nodes[leader.host])
                self.routes.doubt(self._topic_id, self._partition)  # Mark the cached leader as stale.
            yield self.sleep(*RETRY_MS)
        else:
            self._note("given-up", "")
            self.close()
            return
        self._offset = result.base_offset
        self.oracle.acknowledged(self._topic_id, self._partition, result.base_offset, [value])
        for node_id, ends in self._log_ends.items():
            arrival_times_ms = [at_ms for at_ms, end in ends if end > result.base_offset]
            if arrival_times_ms:
                self._note("has", node_id, arrival_times_ms[0])
        self._note("acknowledged", "")

    def _poll(self) -> None:
        """Note which replicas and groups have the record by now, and poll again until all do."""
        snapshot = self._cluster.snapshot()
        (partition,) = [
            state for state in snapshot["partitions"] if (state["topic"], state["index"]) == (self._topic, self._partition)
        ]
        for node_id, ends in self._log_ends.items():
            end = partition["ends"][str(node_id)]
            if end is None:  # This broker's replica has not been seen yet.
                continue
            if self._offset is None and (not ends or end != ends[-1][1]):
                ends.append((self._elapsed_ms, end))
            elif self._offset is not None and end > self._offset:
                self._note("has", node_id)
        if self._offset is not None:
            for group in snapshot["groups"]:
                if group["offsets"].get(f"{self._topic}-{self._partition}", 0) > self._offset:
                    self._note("read", group["name"])
        arrivals = sum(what in ("has", "read") for what, _ in self._steps)
        if arrivals < len(self._log_ends) + len(snapshot["groups"]) and self._elapsed_ms < FOLLOWED_MS:
            self.simulation.later(POLL_MS if self._elapsed_ms < SOON_MS else POLL_LATER_MS, self._poll)
        elif self._offset is not None:  # Without an offset, `_write` closes the client when it gives up.
            self.close()
