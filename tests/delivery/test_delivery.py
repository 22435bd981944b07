"""Whatever a real client reports as delivered, or the relay marks as sent, is in the log and in order, despite faults.

`scenario` has the schedule, the two `*_workload` modules write, and `ledger` judges. BOARD_SEED chooses the schedule, and
BOARD_TEST_DELIVERY_MINUTES the length of the long run.
"""

import itertools
import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from delivery.client_workload import ClientWorkload, franz_go_command, java_command, librdkafka_command
from delivery.faults import ELECTION, KILL, RESTART, BrokerFaults, ProxyFaults
from delivery.program import running
from delivery.relay_workload import RelayWorkload, service_command
from delivery.scenario import Brokers, Scenario, Workload
from delivery.topics import Topics
from peers.apache_kafka import ApacheKafka
from produce_proxy import ProduceProxy
from tinykraft.testing import Cluster

SEED = int(os.environ.get("BOARD_SEED", "0")) or 20270104
MINUTES = float(os.environ.get("BOARD_TEST_DELIVERY_MINUTES", "60"))
# A first run downloads Kafka's jars or compiles franz-go.
SEED_TIMEOUT_SECONDS = 900
OVERRIDES = {"auto.create.topics.enable": "false", "auto.leader.rebalance.enable": "false", "log.segment.delete.delay.ms": "1000"}
# Who writes, and to which brokers. A plain client never writes through the proxy, where no broker could keep librdkafka from
# losing a refused first batch.
IN_CI_TIER = [("librdkafka", "ours"), ("relay", "proxied")]
IN_FULL_TIER = [("java", "ours"), ("relay", "ours"), ("relay", "kafka")]
COMBINATIONS = [
    *IN_CI_TIER,
    *IN_FULL_TIER,
    ("franz_go", "ours"),
    *((writer, "crashing") for writer in ("librdkafka", "java", "franz_go", "relay")),
    ("relay", "kafka_cluster"),
]
TIERS = dict.fromkeys(COMBINATIONS, "soak") | dict.fromkeys(IN_FULL_TIER, "full") | dict.fromkeys(IN_CI_TIER, "ci")
RUNS = [pytest.param(*combination, marks=getattr(pytest.mark, tier)) for combination, tier in TIERS.items()]
StartWorkload = Callable[[ExitStack, str], Workload]


@contextmanager
def started_brokers(kind: str, request: pytest.FixtureRequest, directory: Path) -> Iterator[Brokers]:
    if kind in ("kafka", "kafka_cluster"):
        request.getfixturevalue("kafka_jars")
        count, leader_changes = (1, ()) if kind == "kafka" else (3, (ELECTION,))
        with ApacheKafka(count, heap="512m", overrides=OVERRIDES) as kafka, ProduceProxy(kafka.bootstrap_servers) as proxy:
            yield Brokers(kafka.bootstrap_servers, ProxyFaults(proxy), leader_changes)
        return
    with Cluster(3, OVERRIDES, directory) as cluster:
        if kind == "proxied":
            with ProduceProxy(cluster.bootstrap_servers) as proxy:
                yield Brokers(cluster.bootstrap_servers, ProxyFaults(proxy))
        else:
            leader_changes = (ELECTION, RESTART, KILL) if kind == "crashing" else (ELECTION,)
            yield Brokers(cluster.bootstrap_servers, BrokerFaults(cluster), leader_changes, cluster)


@pytest.fixture
def brokers(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Brokers]:
    with started_brokers(request.param, request, tmp_path / "brokers") as started:
        yield started


@pytest.fixture
def writer(request: pytest.FixtureRequest, tmp_path: Path) -> StartWorkload:
    """Return a function that starts the writer's program, with an empty ledger, for as long as the given stack lasts."""
    if request.param == "relay":
        return start_relay
    if request.param == "java":
        request.getfixturevalue("kafka_jars")
    commands = {"librdkafka": librdkafka_command, "java": java_command, "franz_go": partial(franz_go_command, tmp_path)}
    return partial(start_client, commands[request.param]())


def start_client(command: list[str], stack: ExitStack, bootstrap_servers: str) -> Workload:
    return ClientWorkload(stack.enter_context(running([*command, bootstrap_servers])))


def start_relay(stack: ExitStack, bootstrap_servers: str) -> Workload:
    database = Path(stack.enter_context(TemporaryDirectory()), "shop.sqlite3")
    return RelayWorkload(stack.enter_context(running([*service_command(database), bootstrap_servers])))


def check_seed(seed: int, writer: StartWorkload, brokers: Brokers, request: pytest.FixtureRequest) -> None:
    """Run one seed on topics of its own. Any failure names the command that runs this seed again."""
    test = f"tests/delivery/test_delivery.py::{test_nothing_delivered_is_lost.__name__}[{request.node.callspec.id}]"
    topics = Topics(brokers.bootstrap_servers, f"seed-{seed}")
    try:
        with ExitStack() as stack:
            scenario = Scenario(seed, brokers, writer(stack, brokers.faults.bootstrap_servers), topics)
            problems = scenario.run()
        print(f"seed {seed}: {dict(scenario.seen)}")
        if problems:
            raise AssertionError("\n".join(problems))
    except BaseException as failure:  # pytest's timeout is no Exception.
        failure.add_note(f"replay: BOARD_SEED={seed} .venv/bin/python -m pytest --tier soak '{test}'")
        raise
    topics.delete_all()


@pytest.mark.timeout(SEED_TIMEOUT_SECONDS)
@pytest.mark.parametrize(("writer", "brokers"), RUNS, indirect=True)
def test_nothing_delivered_is_lost(writer: StartWorkload, brokers: Brokers, request: pytest.FixtureRequest) -> None:
    check_seed(SEED, writer, brokers, request)


@pytest.mark.soak
@pytest.mark.timeout(SEED_TIMEOUT_SECONDS + MINUTES * 60 / len(COMBINATIONS))
@pytest.mark.parametrize(("writer", "brokers"), COMBINATIONS, indirect=True)
def test_long_run(writer: StartWorkload, brokers: Brokers, request: pytest.FixtureRequest) -> None:
    """Each combination runs further seeds for an equal share of the time."""
    deadline = time.monotonic() + MINUTES * 60 / len(COMBINATIONS)
    for seed in itertools.count(SEED + 1):
        check_seed(seed, writer, brokers, request)
        if time.monotonic() > deadline:
            break
