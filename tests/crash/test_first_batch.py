"""Tests with real clients that no batch overtakes a refused one in a partition that does not know its producer.

Apache Kafka 4.3.1 stores the later batch, so these tests run only against our broker. librdkafka then reports the refused batch
as delivered, and Java's producer fails it or stores it out of order.

A client sends two batches before it hears of the first one's refusal, because the broker delays an earlier response on their
connection. Produce names the topic up to version 12, and has its id from 13 on.
"""

import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from peers.java import PROGRAM_FLAGS, compiled, jars, jars_of_release, java
from repeats import soak_after
from tinykraft.cli.client.wire import Connection
from tinykraft.testing import BrokerProcess, Cluster
from tinykraft.testing.topics import create_topic, replace_topic
from tinykraft_wire.protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse, TopicRequest
from waiting import wait_until

HERE = Path(__file__).parent
GO_MODULE = HERE.parents[1] / "broker/examples/go"
TIMEOUT_SECONDS = 30
BUILD_TIMEOUT_SECONDS = 600  # A first run downloads and compiles franz-go.
BY_ID_SINCE = 13
JAVA_BY_NAME = "3.9.1"
# librdkafka has no version of Produce with topic ids. The last three need a download first.
WRITERS = ["librdkafka by name", "java by id", "java by name", "franz-go by id", "franz-go by name"]
# The broker forgets a producer soon after its last batch.
FORGETFUL = {"producer.id.expiration.ms": "300", "producer.id.expiration.check.interval.ms": "50"}
# All three clients retry after these. They differ in what the client concludes: stale metadata, not stored, or possibly stored.
ERRORS = [
    "NOT_LEADER_OR_FOLLOWER",
    "UNKNOWN_TOPIC_OR_PARTITION",
    "KAFKA_STORAGE_ERROR",
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "REQUEST_TIMED_OUT",
]

pytestmark = pytest.mark.timeout(2 * BUILD_TIMEOUT_SECONDS)


class Writer:
    """An idempotent producer. `reports` has the offset or the error of each value that it has reported on."""

    by_id = False
    # franz-go has only one batch of a partition in flight until one has succeeded.
    pipelines_at_once = True

    def __init__(self) -> None:
        self.reports: dict[str, str] = {}

    def send(self, topic: str, value: str, partition: int = 0) -> None:
        raise NotImplementedError

    def poll(self) -> None:
        """Collect the reports that have arrived."""

    def outcomes(self, *values: str) -> list[str]:
        """Wait for the reports on these values, and take them."""
        wait_until(lambda: self.poll() or self.reports.keys() >= set(values), f"reports on {values}", TIMEOUT_SECONDS)
        return [self.reports.pop(value) for value in values]

    def write(self, topic: str, value: str, partition: int = 0) -> str:
        self.send(topic, value, partition)
        return self.outcomes(value)[0]


class Librdkafka(Writer):
    def __init__(self, servers: str, **settings: object) -> None:
        super().__init__()
        usual = {"bootstrap.servers": servers, "enable.idempotence": True, "retry.backoff.ms": 10, "log_level": 0}
        self._producer = Producer(usual | {name.replace("_", "."): value for name, value in settings.items()})

    def send(self, topic: str, value: str, partition: int = 0) -> None:
        def report(error, message) -> None:
            self.reports[value] = error.name() if error else str(message.offset())

        self._producer.produce(topic, value.encode(), partition=partition, on_delivery=report)

    def poll(self) -> None:
        self._producer.poll(0)


class Program(Writer):
    """java/LineProducer.java or go/line_producer.go."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        super().__init__()
        self._process = process

    def read(self) -> None:
        for line in self._process.stdout:
            value, _, outcome = line.strip().partition(" ")
            self.reports[value] = outcome

    def send(self, topic: str, value: str, partition: int = 0) -> None:
        print(topic, partition, value, file=self._process.stdin, flush=True)


@contextmanager
def running(command: list[str]) -> Iterator[Program]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        program = Program(process)
        reader = threading.Thread(target=program.read)
        reader.start()
        try:
            yield program
        finally:
            process.kill()
            reader.join()


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerProcess]:
    with BrokerProcess(FORGETFUL | {"auto.create.topics.enable": "false"}) as made:
        yield made


@pytest.fixture(scope="module")
def go_program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if shutil.which("go") is None:
        pytest.skip("go 1.21 or newer is not installed")
    module = shutil.copytree(GO_MODULE, tmp_path_factory.mktemp("go") / "module")
    source = shutil.copy(HERE / "go/line_producer.go", module)
    subprocess.run(["go", "build", "-o", "producer", source], cwd=module, timeout=BUILD_TIMEOUT_SECONDS, check=True)
    return module / "producer"


@pytest.fixture(scope="module", params=soak_after(2, WRITERS))
def writer(request: pytest.FixtureRequest, broker: BrokerProcess) -> Iterator[Writer]:
    client, _, naming = request.param.split()
    servers, by_id = broker.bootstrap_servers, naming == "id"
    if client == "librdkafka":
        yield Librdkafka(servers)
        return
    if client == "java":
        request.getfixturevalue("kafka_jars")
        classpath = [compiled(HERE / "java/LineProducer.java"), *(jars() if by_id else jars_of_release(JAVA_BY_NAME))]
        command = java([*PROGRAM_FLAGS, "LineProducer", servers], log_level="OFF", classpath=classpath)
    else:
        command = [str(request.getfixturevalue("go_program")), servers, str(BY_ID_SINCE if by_id else BY_ID_SINCE - 1)]
    with running(command) as program:
        program.by_id, program.pipelines_at_once = by_id, client == "java"
        yield program


@pytest.fixture
def topic(broker: BrokerProcess) -> str:
    return create_topic(broker.bootstrap_servers, "orders", 2, {})


def stored(servers: str, topic: str) -> list[str]:
    with closing(Consumer({"bootstrap.servers": servers, "group.id": "check", "fetch.wait.max.ms": 10})) as consumer:
        _, end = consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=TIMEOUT_SECONDS)
        consumer.assign([TopicPartition(topic, 0, 0)])
        return [message.value().decode() for message in consumer.consume(end, TIMEOUT_SECONDS)]


def write_and_be_forgotten(broker: BrokerProcess, writer: Writer, topic: str) -> None:
    assert writer.write(topic, "earlier") == "0"
    host, _, port = broker.bootstrap_servers.rpartition(":")
    request = DescribeProducersRequest(topics=[TopicRequest(name=topic, partition_indexes=[0])])
    with closing(Connection(host, int(port), "check", TIMEOUT_SECONDS)) as connection:
        wait_until(
            lambda: not connection.ask(request, DescribeProducersResponse).topics[0].partitions[0].active_producers,
            "the producer's state has expired",
        )


def pipeline(broker: BrokerProcess, writer: Writer, topic: str, error: str, values: list[str]) -> None:
    """Have a batch in flight to partition 0 for each value, of which only the first meets the error."""
    # The client must have the topic's metadata already, because that response would be delayed too.
    assert writer.write(topic, "warm-up", partition=1) == "0"
    with broker.faults() as faults:
        slow = faults.delay("Produce", TIMEOUT_SECONDS, topic=topic)
        writer.send(topic, "slow", partition=1)
        slow.wait()
        faults.fail("Produce", error, topic=topic)
        for count, value in enumerate(values, start=2):
            writer.send(topic, value)
            wait_until(
                lambda count=count: len(faults.requests("Produce", topic=topic)) == count, f"{value} is sent", TIMEOUT_SECONDS
            )
        assert {request.version >= BY_ID_SINCE for request in faults.requests("Produce")} == {writer.by_id}
    assert writer.outcomes("slow") == ["1"]


@pytest.mark.parametrize("error", ERRORS)
def test_batches_behind_a_refused_first_one_are_stored_in_order(broker, writer: Writer, topic: str, error: str) -> None:
    values = ["first", "second", "third"] if writer.pipelines_at_once else ["first"]
    pipeline(broker, writer, topic, error, values)
    assert writer.outcomes(*values) == [str(offset) for offset in range(len(values))]
    assert stored(broker.bootstrap_servers, topic) == values


def test_batches_of_a_forgotten_producer_are_stored_in_order(broker, writer: Writer, topic: str) -> None:
    write_and_be_forgotten(broker, writer, topic)
    pipeline(broker, writer, topic, "NOT_LEADER_OR_FOLLOWER", ["first", "second"])
    assert writer.outcomes("first", "second") == ["1", "2"]
    assert stored(broker.bootstrap_servers, topic) == ["earlier", "first", "second"]


def test_a_permanent_refusal_does_not_block_later_records(broker, writer: Writer, topic: str) -> None:
    write_and_be_forgotten(broker, writer, topic)
    pipeline(broker, writer, topic, "MESSAGE_TOO_LARGE", ["first", "second"])
    first, second = writer.outcomes("first", "second")
    assert not first.isdigit()
    assert writer.write(topic, "later").isdigit()
    # franz-go fails all buffered records of the partition together with the refused one.
    assert stored(broker.bootstrap_servers, topic) == ["earlier", *(["second"] if second.isdigit() else []), "later"]


# franz-go is left out, because it keeps a topic's first id until the application purges the topic.
@pytest.mark.parametrize("writer", soak_after(2, WRITERS[:3]), indirect=True, scope="module")
def test_a_topic_can_be_created_again_after_a_refusal(broker, writer: Writer, topic: str) -> None:
    assert writer.write(topic, "earlier") == "0"
    pipeline(broker, writer, topic, "NOT_LEADER_OR_FOLLOWER", ["first", "second"])
    assert writer.outcomes("first", "second") == ["1", "2"]
    replace_topic(broker.bootstrap_servers, topic, 2, {})
    assert [writer.write(topic, "anew"), writer.write(topic, "later")] == ["0", "1"]


def test_librdkafka_goes_on_after_it_has_given_up_a_refused_batch(broker, topic: str) -> None:
    writer = Librdkafka(broker.bootstrap_servers, delivery_timeout_ms=2000)
    with broker.faults() as faults:
        faults.fail("Produce", "NOT_ENOUGH_REPLICAS", times=None, topic=topic)
        assert writer.write(topic, "first") == "_MSG_TIMED_OUT"
    assert writer.write(topic, "second") == "0"


def test_librdkafka_loses_nothing_when_the_isr_grows_between_its_first_batches() -> None:
    with Cluster(3) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0})
        orders = NewTopic("orders", 1, replica_assignment=[[1, 2, 3]], config={"min.insync.replicas": "3"})
        admin.create_topics([orders])["orders"].result()
        cluster.wait_until_in_sync()
        # The partition is not empty, so a rule for empty partitions (KAFKA-15591) would not apply.
        assert Librdkafka(cluster.bootstrap_servers).write("orders", "earlier") == "0"
        cluster.stop(3)
        writer = Librdkafka(cluster.bootstrap_servers)
        with cluster.faults() as faults:
            slow = faults.delay("Produce", 10 * TIMEOUT_SECONDS, topic="orders")
            writer.send("orders", "first")  # It is refused with NOT_ENOUGH_REPLICAS.
            slow.wait()
            cluster.start(3)
            cluster.wait_until_in_sync()
            writer.send("orders", "second")
            wait_until(lambda: len(faults.requests("Produce", topic="orders")) == 2, "both batches are in flight")
        outcomes = writer.outcomes("first", "second")
        assert stored(cluster.bootstrap_servers, "orders") == ["earlier", "first", "second"]
        assert outcomes == ["1", "2"]
