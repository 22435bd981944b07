"""Runs `tinykraft-monitor` as a user who may describe every group, but only one of the two topics that each reads."""

import json
import subprocess
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, ShareConsumer
from peers.java import PROGRAM_FLAGS, compiled, java, streams_jars
from waiting import TIMEOUT_SECONDS, wait_until

from .guarded import Guarded, allow, guarded

pytestmark = pytest.mark.timeout(900)
STREAMS_SOURCE = Path(__file__).with_name("java") / "StreamsProtocol.java"
TOPICS = ["news", "payments"]


def prepare(broker: Guarded, tmp_path: Path) -> None:
    for topic in TOPICS:
        broker.create(topic)
    broker.grant(allow("viewer", "DESCRIBE", "GROUP", "*"), allow("viewer", "READ", "TOPIC", "news"))
    for user in ("admin", "viewer"):
        (tmp_path / user).write_text(broker.properties(user))


def check(broker: Guarded, properties: Path) -> tuple[int, dict[str, dict]]:
    """Return the exit status of `groups --check`, and the groups by id."""
    command = [Path(sys.executable).with_name("tinykraft-monitor"), "groups", "--check", "--seconds", "1", "--json"]
    options = ["--bootstrap-server", broker.broker, "--command-config", properties]
    done = subprocess.run([*command, *options], capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS)
    return done.returncode, {group["group_id"]: group for group in json.loads(done.stdout)["items"]}


def causes(groups: dict[str, dict]) -> dict[str, str | None]:
    return {name: group["progress"]["cause"] for name, group in groups.items()}


def wait_for_readers(broker: Guarded, tmp_path: Path, count: int, consumers: list) -> None:
    """Wait until a super user sees this many groups whose members own both topics."""

    def are_reading() -> bool:
        for consumer in consumers:
            consumer.poll(0.1)
        _, groups = check(broker, tmp_path / "admin")
        owned = [{row["topic"] for row in group["partitions"] if row["member"]} for group in groups.values()]
        return sum(topics >= set(TOPICS) for topics in owned) == count

    wait_until(are_reading, "the assignments", timeout_seconds=300)


@pytest.mark.full
@pytest.mark.parametrize("name", ["ours", pytest.param("apache_kafka", marks=pytest.mark.full)])
def test_group_that_reads_a_hidden_topic_is_not_healthy(name, tmp_path):
    with guarded(name) as broker, ExitStack() as cleanup:
        prepare(broker, tmp_path)
        admin = broker.settings("admin")
        consumers = [Consumer(admin | {"group.id": kind, "group.protocol": kind}) for kind in ("classic", "consumer")]
        consumers.append(ShareConsumer(admin | {"group.id": "share"}))
        for consumer in consumers:
            cleanup.enter_context(closing(consumer)).subscribe(TOPICS)
        wait_for_readers(broker, tmp_path, 3, consumers)

        status, groups = check(broker, tmp_path / "viewer")
        assert (status, causes(groups)) == (1, dict.fromkeys(("classic", "consumer", "share"), "topic_missing"))

        broker.grant(allow("viewer", "DESCRIBE", "TOPIC", "payments"))
        status, groups = check(broker, tmp_path / "viewer")
        assert (status, causes(groups)) == (0, dict.fromkeys(("classic", "consumer", "share")))


@pytest.mark.soak
@pytest.mark.usefixtures("kafka_jars")
def test_streams_group_that_reads_a_hidden_topic_is_not_healthy(tmp_path):
    with guarded("apache_kafka") as broker, ExitStack() as cleanup:
        prepare(broker, tmp_path)
        kinds = ("TOPIC", "GROUP")
        broker.grant(*(allow("ANONYMOUS", "ALL", kind, "*") for kind in kinds), allow("viewer", "READ", "TOPIC", "counts-"))
        producer = Producer(broker.settings("admin"))
        producer.produce("news", b"x")
        assert producer.flush(TIMEOUT_SECONDS) == 0
        classpath = [compiled(STREAMS_SOURCE, streams_jars()), *streams_jars()]
        arguments = [*PROGRAM_FLAGS, "StreamsProtocol", broker.anonymous, "counts", str(tmp_path / "state"), *TOPICS]
        process = cleanup.enter_context(subprocess.Popen(java(arguments, classpath=classpath)))
        cleanup.callback(process.kill)
        wait_for_readers(broker, tmp_path, 1, [])

        status, groups = check(broker, tmp_path / "viewer")
        assert (status, causes(groups)) == (1, {"counts": "topic_missing"})
