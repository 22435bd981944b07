"""Applications on three real brokers copy and count exactly once, while workers, coordinators and leaders are killed.

Each fault meets an open transaction, and the application must catch up before the next. At the end the replicas agree, with their
indexes of aborted transactions, and Kafka's dump-log finds nothing in their files.

An `Application` feeds an input topic, runs transactional worker processes that copy or count it, and checks their output as it is
written. `catch_up` waits for new output, `freeze_in_a_transaction` pauses the workers (SIGSTOP) while a transaction is open, and
`finish` asserts that nothing was lost or duplicated. `cluster.mend()` brings failed brokers back.
"""

import sys
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

import pytest
import wheels
from confluent_kafka.admin import AdminClient, NewTopic
from conformance.dump_log import dump_log_problems
from crash.chaos_check import directory_problems
from crash.chaos_load import QUIET
from crash.exactly_once import (
    GROUP,
    INPUT,
    OUTPUTS,
    PARTITIONS,
    PROGRAMS,
    WORKERS,
    Application,
    aborted_transactions,
    python_worker,
)
from peers.java import PROGRAM_FLAGS, compiled, jars, java, streams_jars
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.testing.cluster import Cluster

OVERRIDES = {
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
    "group.initial.rebalance.delay.ms": "0",
}
# Longer than the workers' sessions and their transactions may last.
ZOMBIE_SECONDS = 12
Fault = Callable[[Cluster, Application, int], None]


# Each fault is called with all workers paused, and gets the node id of an open transaction's coordinator. `resume` resumes the
# workers.


def kill_the_workers(cluster: Cluster, application: Application, coordinator: int) -> None:
    application.workers.kill()


def kill_the_coordinator(cluster: Cluster, application: Application, coordinator: int) -> None:
    _kill_broker(cluster, application, coordinator)


def kill_the_coordinator_and_the_workers(cluster: Cluster, application: Application, coordinator: int) -> None:
    application.workers.kill()
    _kill_broker(cluster, application, coordinator)


def kill_the_group_coordinator(cluster: Cluster, application: Application, coordinator: int) -> None:
    with Connections(cluster.bootstrap_servers, "exactly-once") as connections:
        _kill_broker(cluster, application, connections.coordinator_node(GROUP).node_id)


def kill_a_leader(cluster: Cluster, application: Application, coordinator: int) -> None:
    _kill_broker(cluster, application, cluster.leader_of(OUTPUTS[0], 0))


def kill_all_brokers(cluster: Cluster, application: Application, coordinator: int) -> None:
    cluster.kill(*cluster.ids)
    application.workers.resume()


def stop_the_coordinator_cleanly(cluster: Cluster, application: Application, coordinator: int) -> None:
    application.workers.resume()
    cluster.stop(coordinator)


def make_zombies(cluster: Cluster, application: Application, coordinator: int) -> None:
    """Pause each worker in turn until it has lost its partitions and its transaction, and then resume it."""
    for zombie in range(WORKERS):
        application.workers.resume([worker for worker in range(WORKERS) if worker != zombie])
        end = time.monotonic() + ZOMBIE_SECONDS
        application.run_until(lambda end=end: time.monotonic() > end, "the zombie's time is over")
        application.workers.resume()
        application.catch_up()
        application.freeze_in_a_transaction()
    application.workers.resume()


def _kill_broker(cluster: Cluster, application: Application, node_id: int) -> None:
    """Kill a broker and wait until the application catches up without it."""
    cluster.kill(node_id)
    application.workers.resume()
    application.catch_up()


ALL_FAULTS = (
    kill_the_workers,
    kill_the_coordinator,
    kill_the_group_coordinator,
    kill_a_leader,
    kill_the_coordinator_and_the_workers,
    stop_the_coordinator_cleanly,
    kill_all_brokers,
    make_zombies,
)


def survive(command: Sequence[str], faults: Sequence[Fault], directory: Path) -> Cluster:
    """Run the application through these faults, verify its output, and return the stopped cluster."""
    with Cluster(3, OVERRIDES, directory) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, **QUIET})
        for future in admin.create_topics([NewTopic(name, PARTITIONS, 3) for name in (INPUT, *OUTPUTS)]).values():
            future.result(60)
        with closing(Application(cluster, command, directory)) as application:
            try:
                application.catch_up()
                for fault in faults:
                    began = time.monotonic()
                    fault(cluster, application, application.freeze_in_a_transaction())
                    cluster.mend()
                    application.catch_up()
                    print(f"{fault.__name__}: {time.monotonic() - began:.1f} s, {application.reader.read()} read", flush=True)
                application.finish()
            except AssertionError:
                print(*(f"worker {number}: {application.workers.log_tail(number)}" for number in range(WORKERS)), sep="\n")
                raise
        cluster.wait_until_in_sync()
    # Kafka Streams deletes what it has read of a repartition topic, and each replica removes those segments in its own time.
    assert [problem for problem in directory_problems(cluster) if "-repartition-" not in problem] == []
    indexes = [aborted_transactions(cluster.brokers[node_id].data) for node_id in cluster.ids]
    assert indexes == [indexes[0]] * len(indexes)
    return cluster


def java_worker(name: str, classpath: list[Path]) -> list[str]:
    return java([*PROGRAM_FLAGS, name], classpath=[compiled(PROGRAMS / f"{name}.java", classpath), *classpath])


def quix_worker(directory: Path) -> list[str]:
    """Install Quix Streams, a Python stream processing library, in its own environment, and return its worker's command."""
    wheels.must(directory, sys.executable, "-m", "venv", "--without-pip", "venv")
    python = directory / "venv/bin/python"
    wheels.must(
        directory, *wheels.pip(python), "install", "-q", "--no-compile", "--no-deps", "-r", PROGRAMS / "quix-requirements.txt"
    )
    return [str(python), str(PROGRAMS / "count_quix.py")]


# For each client library, a function that takes a temporary directory and returns the command of a worker.
COMMANDS: dict[str, Callable[[Path], list[str]]] = {
    "librdkafka": lambda _: python_worker("copy_librdkafka.py"),
    "aiokafka": lambda _: python_worker("copy_aiokafka.py"),
    "java": lambda _: java_worker("Copy", jars()),
    "kafka-streams": lambda _: java_worker("Count", streams_jars()),
    "quix-streams": quix_worker,
}


@pytest.mark.timeout(600)
def test_a_copy_is_exact_after_its_workers_and_its_coordinator_were_killed(tmp_path: Path) -> None:
    survive(COMMANDS["librdkafka"](tmp_path), [kill_the_workers, kill_the_coordinator], tmp_path)


@pytest.mark.soak
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("application", COMMANDS)
def test_output_is_exactly_once_after_every_kind_of_fault(has_dump_log: bool, tmp_path: Path, application: str) -> None:
    if sys.platform == "win32" and application not in ("librdkafka", "aiokafka"):
        pytest.skip("under Wine, the tests have neither Java nor pip")
    cluster = survive(COMMANDS[application](tmp_path), ALL_FAULTS, tmp_path)
    directories = [cluster.brokers[node_id].data for node_id in cluster.ids]
    assert any(aborted_transactions(directories[0]).values())
    # All other topics are internal ones that may be compacted, so dump-log must allow gaps in their offsets.
    compacted = {path.name.rpartition("-")[0] for path in directories[0].iterdir()} - {INPUT, *OUTPUTS}
    if has_dump_log:
        assert dump_log_problems(*directories, compacted=compacted) == []
