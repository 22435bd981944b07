"""Chaos test: three brokers are killed, paused, partitioned, given full disks and restarted under load, and must lose nothing.

A fault counts only when its effect was observed, and when at least 100 records were acknowledged since the one before. At the end
every acknowledged record is there once and in order, the group is at the end, all replicas are in sync, the three directories
agree, and Kafka's own dump-log finds nothing in any of their files. BOARD_SEED repeats a sequence of faults; BOARD_CHAOS_FAULTS
makes a longer one.

`Faults.make` injects one fault, confirms its effect and repairs it. The `*_problems` functions inspect the files of the stopped
brokers.
"""

import os
import random
import time
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from conformance.dump_log import dump_log_problems
from crash.chaos_check import directory_problems, high_watermark_problems, settle
from crash.chaos_faults import Faults
from crash.chaos_load import DELIVERY_TIMEOUT_SECONDS, PARTITIONS, QUIET, TOPIC, Load
from tinykraft.testing.cluster import Cluster
from waiting import wait_until

SEED = int(os.environ.get("BOARD_SEED", "0")) or 20260925
# By default, each kind occurs once.
FAULTS = int(os.environ.get("BOARD_CHAOS_FAULTS", "0")) or len(Faults.KINDS)
ACKNOWLEDGED_BETWEEN = 100
# Small segments and frequent checkpoints, so that faults meet rolls, fsyncs and recovery points.
OVERRIDES = {
    "log.segment.bytes": "1048576",
    "offsets.topic.num.partitions": "1",
    "log.flush.offset.checkpoint.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "500",
    # A lagging follower leaves the ISR before the session of a paused broker expires.
    "replica.lag.time.max.ms": "5000",
}


def say(text: str) -> None:
    print(text, flush=True)


def inject_faults(load: Load, faults: Faults, rng: random.Random, count: int) -> None:
    """Inject the planned faults, waiting for the clients to make progress between them."""
    for number, kind in enumerate(faults.plan(count), 1):
        before = load.acknowledged_count
        what = f"{ACKNOWLEDGED_BETWEEN} acknowledgements before fault {number}"
        wait_until(lambda: load.acknowledged_count >= before + ACKNOWLEDGED_BETWEEN, what, DELIVERY_TIMEOUT_SECONDS)  # noqa: B023
        time.sleep(rng.random())
        began = time.monotonic()
        seen = faults.make(kind)
        say(f"{number} {seen} ({time.monotonic() - began:.1f} s, {load.acknowledged_count} acknowledged)")
        assert load.failed == []


@pytest.mark.timeout(120 + 60 * FAULTS)
@pytest.mark.parametrize("count", [FAULTS])
def test_nothing_acknowledged_is_lost_in_a_cluster(has_dump_log: bool, tmp_path: Path, count: int) -> None:
    rng = random.Random(SEED)
    say(f"BOARD_SEED={SEED} BOARD_CHAOS_FAULTS={count}")
    with Cluster(3, OVERRIDES, tmp_path, partitionable=True) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, **QUIET})
        for future in admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3)]).values():
            future.result(30)
        # A `dense` load sends smaller bursts more often, which costs more CPU, so only long runs use it.
        load = Load(cluster.bootstrap_servers, dense=count > len(Faults.KINDS))
        faults = Faults(cluster, rng, load)
        load.start()
        try:
            wait_until(lambda: min(load.committed) > 0, "the group commits")
            cluster.wait_until_in_sync()
            inject_faults(load, faults, rng, count)
            found = settle(cluster, load)
        except (AssertionError, TimeoutError, RuntimeError):
            say(f"seed {SEED}, failures: {load.failed[:20]}\n{faults.diagnosis()}")
            raise
        finally:
            load.end()
        say(f"{dict(faults.made)}: {load.acknowledged_count} acknowledged, {sum(load.sent)} sent")
    assert high_watermark_problems(cluster, found) == []
    assert directory_problems(cluster) == []
    if has_dump_log:
        assert dump_log_problems(*(cluster.brokers[node_id].data for node_id in cluster.ids)) == []
