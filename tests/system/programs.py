"""Runs the workload programs of Kafka's own system tests (VerifiableProducer, Trogdor and others), and parses their output.

The checks of their results are in `ledger`.
"""

import json
import signal
import subprocess
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
from peers.java import PROGRAM_FLAGS, VERSION, PeerMissing, compiled, jars_of_release, java, workload_jars
from system.clusters import write_properties
from waiting import TIMEOUT_SECONDS, wait_until

TOOLS = "org.apache.kafka.tools"
TROGDOR_TASK = Path(__file__).with_name("TrogdorTask.java")
CLASSIC, CONSUMER = "classic", "consumer"
RANGE, ROUND_ROBIN, COOPERATIVE = (
    f"org.apache.kafka.clients.consumer.{name}Assignor" for name in ("Range", "RoundRobin", "CooperativeSticky")
)
# A client leaves a paused or isolated broker only when a request times out, by default after 30 s.
REQUEST_TIMEOUT = {"request.timeout.ms": 10_000}
# Without these, VerifiableProducer gives a record up at the first change of a leader.
RETRIES = {"enable.idempotence": "true", "retries": 1_000_000, "delivery.timeout.ms": 300_000}
TRANSACTION_TIMEOUT_MS = 20_000
# Each test starts several JVMs, and their start is most of its CPU time.
SHORT_START = (
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    "-XX:-UsePerfData",
    "-Dlog4j2.disable.jmx=true",
)
# The number of records that counts as progress.
PROGRESS = 30
Settings = Mapping[str, object]


class Program:
    """A JVM that runs one class. `events` has the JSON objects that it has printed, by their `name`."""

    def __init__(self, output: Path, command: Sequence[str]) -> None:
        self.output = output
        self._events: dict[str, list[dict[str, Any]]] = defaultdict(list)
        self._position = 0
        with output.open("w") as file:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)

    @property
    def running(self) -> bool:
        return self._process.poll() is None

    @property
    def text(self) -> str:
        return self.output.read_text(errors="replace")

    def events(self, name: str) -> list[dict[str, Any]]:
        with self.output.open("rb") as file:
            file.seek(self._position)
            whole_lines, newline, _ = file.read().rpartition(b"\n")
        self._position += len(whole_lines + newline)
        for line in whole_lines.splitlines():
            if line.startswith(b'{"'):
                event = json.loads(line)
                self._events[event.get("name", "")].append(event)
                self._note(event)
        return self._events[name]

    def _note(self, event: dict[str, Any]) -> None:
        """Called with each event, in the order of the output."""

    def wait_for(self, condition: Callable[[], object], what: str, timeout_seconds: float = TIMEOUT_SECONDS) -> None:
        """Like `wait_until`, but it fails at once if the program ends first."""

        def holds() -> object:
            was_running = self.running
            result = condition()
            assert result or was_running, f"{self.output.name} has ended before {what}"
            return result

        wait_until(holds, f"{self.output.name}: {what}", timeout_seconds)

    def wait_for_text(self, text: str, timeout_seconds: float = TIMEOUT_SECONDS) -> None:
        self.wait_for(lambda: text in self.text, f"it prints {text!r}", timeout_seconds)

    def finish(self, timeout_seconds: float = TIMEOUT_SECONDS) -> str:
        """Wait until it ends by itself, with success, and return its output."""
        assert self._process.wait(timeout_seconds) == 0, f"{self.output.name} has failed"
        return self.text

    def stop(self) -> None:
        assert self.running, f"{self.output.name} has ended by itself"
        self._process.send_signal(signal.SIGTERM)
        self._process.wait(TIMEOUT_SECONDS)

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()


class Producer(Program):
    """VerifiableProducer, whose values count from 0."""

    @property
    def acknowledged(self) -> list[dict[str, Any]]:
        return self.events("producer_send_success")

    def wait_for_progress(self) -> None:
        """Wait until some more records are acknowledged."""
        goal = len(self.acknowledged) + PROGRESS
        self.wait_for(lambda: len(self.acknowledged) >= goal, "more records are acknowledged")


class Consumer(Program):
    """VerifiableConsumer or VerifiableShareConsumer."""

    def __init__(self, output: Path, command: Sequence[str]) -> None:
        super().__init__(output, command)
        self._partitions: set[int] = set()

    def _note(self, event: dict[str, Any]) -> None:
        if event.get("name") == "partitions_assigned":
            self._partitions |= {entry["partition"] for entry in event["partitions"]}
        elif event.get("name") == "partitions_revoked":
            self._partitions -= {entry["partition"] for entry in event["partitions"]}

    @property
    def records(self) -> list[dict[str, Any]]:
        return self.events("record_data")

    @property
    def partitions(self) -> set[int]:
        """Those that it owns at present."""
        self.events("partitions_assigned")
        return set(self._partitions)

    def wait_for_progress(self) -> None:
        """Wait until it has consumed some more records."""
        goal = len(self.records) + PROGRESS
        self.wait_for(lambda: len(self.records) >= goal, "more records are consumed")


class Programs:
    """Starts the programs of one test, each with an output file in `directory`. `release` is the version of Kafka's jars."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.started: list[Program] = []

    def start(
        self, main: str, *arguments: object, release: str = VERSION, kind: type[Program] = Program, log_level: str = "WARN"
    ) -> Any:
        try:
            classpath = workload_jars() if release == VERSION else jars_of_release(release)
        except PeerMissing as missing:
            pytest.skip(f"the workloads of Apache Kafka {release}: {missing}")
        if main == TROGDOR_TASK.stem:
            classpath = [*classpath, compiled(TROGDOR_TASK, classpath)]
        # Native libraries are unpacked into the temporary directory, and a killed JVM leaves them there.
        flags = [*PROGRAM_FLAGS, f"-Djava.io.tmpdir={self.directory}", *SHORT_START]
        command = java([*flags, main, *map(str, arguments)], log_level=log_level, classpath=classpath)
        self.started.append(kind(self.directory / f"{len(self.started)}-{main.rpartition('.')[2]}-{release}.log", command))
        return self.started[-1]

    def properties(self, settings: Settings) -> Path:
        """A file with settings for the program that is started next."""
        return write_properties(self.directory / f"{len(self.started)}.properties", settings)

    def producer(
        self,
        servers: str,
        topic: str,
        *options: object,
        rate: int = 100,
        release: str = VERSION,
        settings: Settings | None = None,
    ) -> Producer:
        config = self.properties(REQUEST_TIMEOUT | RETRIES | dict(settings or {}))
        arguments = [*_connection(release, servers, "producer", config), "--topic", topic, "--throughput", rate, *options]
        return self.start(f"{TOOLS}.VerifiableProducer", *arguments, release=release, kind=Producer)

    def consumer(
        self,
        servers: str,
        topic: str,
        protocol: str = CLASSIC,
        *,
        group: str = "group",
        instance: str | None = None,
        assignors: str = RANGE,
        release: str = VERSION,
        settings: Settings | None = None,
    ) -> Consumer:
        options: list[object] = ["--topic", topic, "--group-id", group, "--verbose"]
        # The consumer commits after each poll, so fewer and larger fetches save much CPU time.
        own: dict[str, object] = {"fetch.min.bytes": 100_000, "fetch.max.wait.ms": 200}
        if protocol == CLASSIC:
            options += ["--assignment-strategy", assignors, "--session-timeout", 45_000]
            own["heartbeat.interval.ms"] = 500
        else:
            options += ["--group-protocol", protocol]
        if instance or release.startswith("2.4."):  # That release requires the option, and takes None for no id.
            options += ["--group-instance-id", instance]
        config = self.properties(REQUEST_TIMEOUT | own | dict(settings or {}))
        arguments = [*_connection(release, servers, "consumer", config), *options]
        return self.start(f"{TOOLS}.VerifiableConsumer", *arguments, release=release, kind=Consumer)

    def share_consumer(self, servers: str, topic: str, acknowledgement_mode: str) -> Consumer:
        options = ["--topic", topic, "--group-id", "group", "--offset-reset-strategy", "earliest", "--verbose"]
        config = self.properties(REQUEST_TIMEOUT | {"fetch.min.bytes": 100_000, "fetch.max.wait.ms": 200})
        arguments = [*_connection(VERSION, servers, "consumer", config), *options, "--acknowledgement-mode", acknowledgement_mode]
        return self.start(f"{TOOLS}.VerifiableShareConsumer", *arguments, kind=Consumer)

    def copier(
        self, servers: str, source: str, target: str, partition: int, size: int, *options: str, release: str = VERSION
    ) -> Program:
        """Copy a partition in transactions of `size` records, and abort about a third. Its events have the name ""."""
        arguments: list[object] = ["--broker-list", servers, "--input-topic", source, "--input-partition", partition]
        arguments += ["--output-topic", target, "--consumer-group", "copiers", "--transactional-id", f"copier-{partition}"]
        arguments += ["--transaction-size", size, "--enable-random-aborts", *options]
        if release == VERSION:
            # The successor of a killed copier waits this long, because it fetches offsets before it fences its predecessor.
            arguments += ["--transaction-timeout", TRANSACTION_TIMEOUT_MS]
        return self.start(f"{TOOLS}.TransactionalMessageCopier", *arguments, release=release)

    def trogdor(self, workload: str, **specification: object) -> Program:
        """Run a workload of Trogdor, such as `RoundTripWorkload`. It prints its status as the event `status`."""
        task = {"class": f"org.apache.kafka.trogdor.workload.{workload}Spec", "durationMs": 3_600_000, **specification}
        return self.start(TROGDOR_TASK.stem, json.dumps(task))

    def kill_all(self) -> None:
        for program in self.started:
            program.kill()


def _connection(release: str, servers: str, client: str, config: Path) -> list[object]:
    version = tuple(map(int, release.split(".")))
    servers_option = "--bootstrap-server" if version >= (2, 5) else "--broker-list"
    return [servers_option, servers, "--command-config" if version >= (4, 2) else f"--{client}.config", config]
