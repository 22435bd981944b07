"""Holds the work that one small record costs without fsync, from its Produce to the response and a consumer's next Fetch.

At a few hundred requests a second the CPU caches are cold, and latency follows the amount of code that a request touches
(docs/adr/0125). So this counts calls instead of measuring time. The brokers are simulated, and only their own functions count.
A call of the simulated clock, disk or network stands for a timer or a system call, and a call from them for a callback of the
event loop.

If a limit is exceeded, the failure lists the functions. Raise the limit only for work that every record needs.
"""

import asyncio
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from types import FrameType
from typing import Any

import pytest
import tinykraft
import tinykraft_wire
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.builder import build_batch

from ..server.wire import frame, split_frames
from .machines import Machines

PRODUCE_VERSION, FETCH_VERSION = 10, 16  # As librdkafka sends them.
RECORDS = 9
# Generated code, such as codecs and the constructors of dataclasses, has a file name in angle brackets.
OWN_CODE = (str(Path(tinykraft.__file__).parent), str(Path(tinykraft_wire.__file__).parent), "<")


@dataclass
class Cost:
    """Counts calls by function name: of the broker's functions, of its ports, and of callbacks from the event loop."""

    calls: Counter[str] = field(default_factory=Counter)
    ports: Counter[str] = field(default_factory=Counter)
    callbacks: Counter[str] = field(default_factory=Counter)

    def count(self, called: FrameType, event: str, argument: Any) -> None:
        if event != "call" or called.f_back is None:
            return
        code, caller = called.f_code, called.f_back.f_code
        if is_own(code.co_filename):
            self.calls[code.co_qualname] += 1
            if is_simulation(caller.co_filename):
                self.callbacks[code.co_name] += 1
        elif is_simulation(code.co_filename) and is_own(caller.co_filename):
            self.ports[code.co_name] += 1


def is_simulation(file_name: str) -> bool:
    return Path(file_name).name.startswith("simulated")


def is_own(file_name: str) -> bool:
    return file_name.startswith(OWN_CODE) and not is_simulation(file_name)


class Client(asyncio.BufferedProtocol):
    """A connection to broker 1 that only writes and collects bytes, so that it runs none of the counted code."""

    def __init__(self, machines: Machines) -> None:
        self.transport: Any = None
        self.received = b""
        self._buffer = memoryview(bytearray(4096))
        machines.client.connect("b1", 9092, lambda: self, pytest.fail)
        machines.until(lambda: self.transport is not None)

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.received += self._buffer[:nbytes]

    def sender(self, request: Request, version: int) -> Callable[[], None]:
        encoded = frame(request, version)
        return lambda: self.transport.write(encoded)


def usual_cost(replicas: tuple[int, ...]) -> Cost:
    """Return the median cost of some records, because heartbeats and other periodic work fall on a few of them."""
    machines = Machines(**WITHOUT_FSYNC)
    machines.wires.delay_ms_max = 0
    machines.wires.piece = lambda available: available
    machines.start()
    machines.create(replicas=replicas)
    machines.produce()
    machines.wait_until_in_sync()
    producer, consumer = Client(machines), Client(machines)
    data = PartitionProduceData(index=0, records=build_batch([(None, bytes(100))], 1_700_000_000_000))
    topic = TopicProduceData(name="t", partition_data=[data])
    produce = producer.sender(ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic]), PRODUCE_VERSION)

    def fetch_from(offset: int) -> Callable[[], None]:
        wanted = FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=1 << 20)
        topics = [FetchTopic(topic_id=machines[1].broker.metadata.image.topics["t"].topic_id, partitions=[wanted])]
        return consumer.sender(FetchRequest(max_wait_ms=500, min_bytes=1, isolation_level=1, topics=topics), FETCH_VERSION)

    fetch_from(1)()
    costs = [Cost() for _ in range(RECORDS)]
    for offset, cost in enumerate(costs, start=1):
        fetch_next, profiler = fetch_from(offset + 1), sys.getprofile()
        machines.run(4)
        sys.setprofile(cost.count)
        try:
            produce()
            machines.run(0)
            fetch_next()
            machines.run(0)
        finally:
            sys.setprofile(profiler)
        assert len(split_frames(producer.received)) == len(split_frames(consumer.received)) == offset
    assert consumer.received.count(bytes(100)) == RECORDS
    return sorted(costs, key=lambda cost: cost.calls.total())[RECORDS // 2]


@pytest.mark.full
@pytest.mark.usefixtures("each_form")
@pytest.mark.parametrize(
    ("replicas", "calls_max", "functions_max", "appends", "reads", "writes", "turns"),
    [
        pytest.param((1,), 216, 151, 1, 1, 2, 1, id="one replica"),
        pytest.param((1, 2, 3), 698, 235, 3, 3, 6, 2, id="three replicas"),
    ],
)
def test_the_work_for_one_record_is_bounded(*, replicas, calls_max, functions_max, appends, reads, writes, turns):
    cost = usual_cost(replicas)
    assert cost.calls.total() <= calls_max, cost.calls
    assert len(cost.calls) <= functions_max, cost.calls
    assert (cost.ports["append"], cost.ports["pread_cached"], cost.ports["writelines"]) == (appends, reads, writes)
    # Each response is one write, and each write between the brokers or from a client is one read.
    assert cost.callbacks["buffer_updated"] == writes
    assert cost.ports["call_soon"] == turns
    assert not {"call_at", "cancel", "pread", "pause_reading"} & cost.ports.keys()
