"""Fault test of large fetches: readers restart from offset 0 or stall, while a writer runs and brokers are killed and paused.

Record n is at offset n, and its bytes follow from n: so every reader checks every byte by itself. At the end each reader has read
up to the last acknowledged record, and no broker ever needed more memory than `MEMORY_MAX_MB`. BOARD_SEED repeats a sequence of
faults; BOARD_CHAOS_FAULTS makes a longer one.

`Writer` and the readers are threads. A `FromTheStart` reader reads the whole log again and again, and a `Stopping` reader stalls
in the middle of a large response. `finish` lets all readers read up to the given offset.
"""

import os
import random
import threading
import time

import psutil
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from crash.reading import TOPIC, FromTheStart, Reader, Stopping, Writer, finish
from tinykraft.testing.cluster import Cluster
from waiting import wait_until

SEED = int(os.environ.get("BOARD_SEED", "0")) or 20261224
FAULTS = int(os.environ.get("BOARD_CHAOS_FAULTS", "0")) or 5
FROM_THE_START, STOPPING = 2, 10  # The number of readers of each kind.
# The stalling readers request more than this in total.
MEMORY_MAX_MB = 130
# The number of records that are written before the first fault, and between two faults.
RECORDS_BEFORE, RECORDS_BETWEEN = 1500, 50
OVERRIDES = {"log.segment.bytes": "16777216", "replica.lag.time.max.ms": "5000"}


class Memory(threading.Thread):
    """Tracks the peak resident memory of any broker, in MB."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.most = 0.0
        self._cluster = cluster
        self._ended = threading.Event()

    def run(self) -> None:
        while not self._ended.wait(0.1):
            for broker in self._cluster.brokers.values():
                try:
                    resident = psutil.Process(broker.pid).memory_info().rss
                except (AssertionError, psutil.Error):
                    continue  # It is not running.
                self.most = max(self.most, resident / 1e6)

    def end(self) -> None:
        self._ended.set()
        self.join()


def break_the_leader(cluster: Cluster, kind: str, rng: random.Random) -> None:
    """Restart the partition's leader cleanly, or kill or pause it for up to two seconds."""
    victim = cluster.leader_of(TOPIC, 0)
    if kind == "restart":
        cluster.restart(victim)
        return
    if kind == "kill":
        cluster.kill(victim)
    else:
        cluster.pause(victim)
    time.sleep(2 * rng.random())
    if kind == "kill":
        cluster.start(victim)
    else:
        cluster.resume(victim)


@pytest.mark.timeout(240 + 60 * FAULTS)
@pytest.mark.parametrize("faults", [FAULTS])
def test_every_reader_gets_every_byte(faults: int) -> None:
    rng = random.Random(SEED)
    print(f"BOARD_SEED={SEED} BOARD_CHAOS_FAULTS={faults}", flush=True)
    with Cluster(3, OVERRIDES) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 2})
        admin.create_topics([NewTopic(TOPIC, 1, 3)])[TOPIC].result(30)
        writer, memory = Writer(cluster.bootstrap_servers), Memory(cluster)
        readers: list[Reader] = [FromTheStart(cluster.bootstrap_servers) for _ in range(FROM_THE_START)]
        readers += [Stopping(cluster, random.Random(rng.random())) for _ in range(STOPPING)]
        writer.start()
        memory.start()
        try:
            wait_until(lambda: writer.acknowledged >= RECORDS_BEFORE, "the first records are acknowledged")
            for reader in readers:
                reader.start()
            for number in range(faults):
                before = writer.acknowledged
                wait_until(lambda: writer.acknowledged >= before + RECORDS_BETWEEN, f"records before fault {number}")  # noqa: B023
                kind = ("kill", "suspend", "restart")[number % 3]
                break_the_leader(cluster, kind, rng)
                print(
                    f"{kind}: {writer.acknowledged} acknowledged, {[reader.next_offset for reader in readers]} read", flush=True
                )
            end = writer.finish()
            assert writer.failures == []
            finish(readers, end)
        finally:
            for thread in (writer, *readers):
                thread.stopped.set()
            memory.end()
        print(f"{end} records, {memory.most:.0f} MB", flush=True)
    assert [reader.failure for reader in readers] == [None] * len(readers)
    assert [reader.next_offset for reader in readers] == [end] * len(readers)
    assert memory.most < MEMORY_MAX_MB
