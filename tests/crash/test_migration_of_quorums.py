"""Migrates clusters with separate controllers or a dynamic quorum to Apache Kafka and back, guided by `migrate check`.

`tinykraft migrate check` lists what prevents a migration, and prints the order in which to switch the remaining nodes. A dynamic
quorum (KIP-853) can change its voters at run time. `refusals` tries admin requests through one broker and returns the errors.
"""

import contextlib
import io
import re
from pathlib import Path

import pytest
from conformance.dump_log import dump_log_problems
from crash.administration import refusals
from crash.chaos_check import directory_problems, settle
from crash.chaos_load import PARTITIONS, TOPIC, Load
from crash.either_kind import KAFKA, OURS, EitherKind
from crash.mixed_load import run
from tinykraft.testing import Cluster
from waiting import wait_until

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1500)]
SETTINGS = {"offsets.topic.num.partitions": "1"}


def still_to_move(cluster: Cluster, kind: str) -> list[int]:
    """Wait until `migrate check` passes, and return the nodes that are not yet of this kind, in the order that it recommends."""
    options = [f"--config={cluster.directory / str(node_id) / 'server.properties'}" for node_id in cluster.brokers]
    printed = io.StringIO()

    def passes() -> bool:
        printed.seek(printed.truncate(0))  # Keep only the last attempt's output.
        with contextlib.redirect_stdout(printed):
            return run(cluster, "migrate", "check", *options, *(["--back"] if kind is OURS else [])) == 0

    try:
        wait_until(passes, "the check passes")
    finally:
        print(printed.getvalue(), flush=True)
    order = re.search(r"^order: ([\d, ]+)", printed.getvalue(), re.MULTILINE)
    return [int(node_id) for node_id in order[1].split(",")] if order else []


def move_all(cluster: Cluster, either: EitherKind, kind: str) -> None:
    while order := still_to_move(cluster, kind):
        assert set(order) == {node_id for node_id, now in either.kinds.items() if now is not kind}
        either.change(order[0], kind)
        for node_id in cluster.broker_ids:
            assert refusals(cluster.brokers[node_id].bootstrap_servers, f"made-by-{node_id}") == [], f"asked of node {node_id}"
    assert set(either.kinds.values()) == {kind}


@pytest.mark.parametrize(
    ("controllers", "dynamic"),
    [(1, False), (0, True), (3, True)],
    ids=["separate-static", "combined-dynamic", "separate-dynamic"],
)
def test_following_migrate_check_migrates_to_apache_kafka_and_back(
    kafka_jars: str, tmp_path: Path, controllers: int, dynamic: bool
) -> None:
    with (
        Cluster(3, SETTINGS, tmp_path, controllers=controllers, dynamic_quorum=dynamic) as cluster,
        EitherKind(cluster) as either,
    ):
        assert run(cluster, "topics", "--create", "--topic", TOPIC, "--partitions", str(PARTITIONS)) == 0
        # With several requests in flight, librdkafka can write a record twice when a Kafka node becomes leader.
        load = Load(cluster.bootstrap_servers, dense=False, per_second=20, pipelined=False)
        load.start()
        try:
            wait_until(lambda: min(load.committed) > 0, "the clients write, and the group commits")
            move_all(cluster, either, KAFKA)
            if dynamic:
                # Apache Kafka adds and removes a voter of ours, and our nodes later read these records.
                cluster.remove_node(cluster.add_node("controller"))
            move_all(cluster, either, OURS)
            settle(cluster, load)
        except (AssertionError, TimeoutError, RuntimeError):
            print("\n".join(f"--- node {node_id}, {kind}\n{either.log_tail(node_id)}" for node_id, kind in either.kinds.items()))
            raise
        finally:
            load.end()
    assert directory_problems(cluster) == []
    assert dump_log_problems(*(node.data for node in cluster.brokers.values())) == []
