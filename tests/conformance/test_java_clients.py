"""Runs the scenarios of java/Scenarios.java with the unmodified Java 4.3.1 clients, against tinykraft and Apache Kafka.

Each scenario prints its results, which must equal the lines listed here.

The fixture `kafka_jars` skips a test if Apache Kafka's jars are missing.
"""

from pathlib import Path

import pytest
from peers.java import compiled, run_program

from .conftest import Target

pytestmark = [pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]
SOURCE = Path(__file__).with_name("java") / "Scenarios.java"
TIMEOUT_SECONDS = 180
CODECS = [
    f"{codec} acks={acks} records=200 ordered=True".replace("True", "true")
    for codec in ("none", "gzip", "snappy", "lz4", "zstd")
    for acks in ("0", "1", "all")
]
# One consumer holds all 4 partitions, then two hold 2 each, and an offset is committed with Korean metadata ("memo").
GROUPS = ["alone holds=4", "together first=2 second=2 revoked=2", "committed offset=7 metadata=메모"]
# A restarted static member gets the same partitions without a rebalance.
STATIC = ["came back same=true rebalanced=false"]
# One line for each call of the Admin client. "refused" lines are invalid attempts to create a topic.
ADMIN = [
    "nodes=1 controller=1",
    "refused TopicExistsException",
    "refused InvalidTopicException",
    "refused InvalidPartitionsException",
    "refused InvalidReplicationFactorException",
    "refused InvalidConfigurationException",
    "retention.ms=6000000",
    "latest=0",
    "reassignments=0",
    "log dirs=1",
    "metadata.version=30",
    "quorum leader=1",
    "absent group GroupIdNotFoundException",
]


@pytest.mark.parametrize(
    ("scenario", "expected"), [("codecs", CODECS), ("groups", GROUPS), ("static-members", STATIC), ("admin", ADMIN)]
)
def test_java_scenario_prints_the_expected_results(target: Target, scenario: str, expected: list[str]) -> None:
    arguments = (scenario, target.bootstrap_servers, target.fresh("java"))
    done = run_program("Scenarios", *arguments, classes=[compiled(SOURCE)], timeout_seconds=TIMEOUT_SECONDS)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines() == [*expected, "done"]
