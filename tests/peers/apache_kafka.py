"""Runs the real Apache Kafka for tests: brokers on the loopback interface, and its command line tools."""

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType

from tinykraft.testing.access import Access
from tinykraft.testing.ports import free_ports
from tinykraft.testing.security import Security

from peers.java import PeerMissing, class_archive, java, run_program

HOST = "127.0.0.1"
CLUSTER_ID = "AAAAAAAAAAAAAAAAAAAAAA"
TOOL_TIMEOUT_SECONDS = 120
# Three JVMs that start beside other suites on two cores can take more than a minute.
START_TIMEOUT_SECONDS = 180
STOP_TIMEOUT_SECONDS = 30
# A JVM that was started without the class archive writes it when it exits.
ARCHIVE_TIMEOUT_SECONDS = 120
HEAP = "1g"
# Those of Kafka's own start script.
SHIPPED_FLAGS = (
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Djava.awt.headless=true",
)
# Benchmarks subtract the CPU time of the compiler's threads, which cannot be read once the JVM has ended an idle one.
KEEP_COMPILER_THREADS = "-XX:-UseDynamicNumberOfCompilerThreads"
# A test's broker lives for seconds. Barely compiled, and with its classes in an archive, it starts in a third of the CPU time.
SHORT_LIVED_FLAGS = ("-server", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.awt.headless=true")
TOOLS = {
    "acls": "org.apache.kafka.tools.AclCommand",
    "broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "cluster": "org.apache.kafka.tools.ClusterTool",
    "configs": "kafka.admin.ConfigCommand",
    "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "features": "org.apache.kafka.tools.FeatureCommand",
    "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "groups": "org.apache.kafka.tools.GroupsCommand",
    "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "metadata-shell": "org.apache.kafka.shell.MetadataShell",
    "producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
    "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "storage": "kafka.tools.StorageTool",
    "topics": "org.apache.kafka.tools.TopicCommand",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
    "verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
    "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
}


def tool(
    name: str, *arguments: str, stdin: str = "", timeout_seconds: float = TOOL_TIMEOUT_SECONDS
) -> "subprocess.CompletedProcess[str]":
    """Run Kafka's tool `name` (its script's name without kafka- and .sh) to its end."""
    return run_program(TOOLS[name], *arguments, stdin=stdin, timeout_seconds=timeout_seconds)


class KafkaNode:
    """One broker on a directory of its own, which is formatted first."""

    def __init__(self, directory: Path, *, heap: str = HEAP, as_shipped: bool = False) -> None:
        self.directory = directory
        self.heap = heap
        self.as_shipped = as_shipped
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        assert self.process is not None, "the broker is not running"
        return self.process.pid

    def format(self, settings: Mapping[str, str], scram_users: Sequence[str] = (), flags: Sequence[str] = ()) -> None:
        """Write its server.properties, and make its directories as an installation does. `flags` go to kafka-storage."""
        Path(settings["log.dirs"]).mkdir(parents=True)
        properties = self.directory / "server.properties"
        properties.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        users = [word for user in scram_users for word in ("--add-scram", user)]
        done = tool("storage", "format", "-t", CLUSTER_ID, "-c", str(properties), *users, *flags)
        if done.returncode != 0:
            raise PeerMissing(f"kafka-storage format failed: {done.stdout}{done.stderr}")

    def start(self) -> None:
        flags = (*SHIPPED_FLAGS, KEEP_COMPILER_THREADS) if self.as_shipped else (*SHORT_LIVED_FLAGS, self._archive_flag())
        properties = str(self.directory / "server.properties")
        command = java([f"-Xmx{self.heap}", f"-Xms{self.heap}", *flags, "kafka.Kafka", properties], log_level="INFO")
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self) -> bool:
        """Stop the node gracefully, or kill it after a timeout. Returns whether it stopped in time."""
        assert self.process is not None
        process, self.process = self.process, None
        process.terminate()
        writes_archive = "ArchiveClassesAtExit" in str(process.args)
        try:
            process.wait(STOP_TIMEOUT_SECONDS + (ARCHIVE_TIMEOUT_SECONDS if writes_archive else 0))
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            return False
        self._keep_archive()
        return True

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def _archive_flag(self) -> str:
        """Start from the class archive, or leave one behind."""
        archive = class_archive()
        if archive.exists():
            return f"-XX:SharedArchiveFile={archive}"
        return f"-XX:ArchiveClassesAtExit={self._new_archive}"

    @property
    def _new_archive(self) -> Path:
        return self.directory / "classes.jsa"

    def _keep_archive(self) -> None:
        archive = class_archive()
        if self._new_archive.exists() and not archive.exists():
            archive.parent.mkdir(parents=True, exist_ok=True)
            whole = Path(shutil.copy(self._new_archive, f"{archive}.{os.getpid()}"))
            whole.rename(archive)


class ApacheKafka(Access):
    """One to N brokers in a temporary directory, as a context manager; `as_shipped` for measurements.

    The brokers are also the controllers, unless there are separate `controllers`, whose ids follow theirs. `racks` has one rack
    for each broker.
    """

    def __init__(
        self,
        brokers: int = 1,
        *,
        heap: str = HEAP,
        overrides: dict[str, str] | None = None,
        as_shipped: bool = False,
        security: Security | None = None,
        controllers: int = 0,
        racks: Sequence[str] | None = None,
    ) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="apache-kafka-"))
        super().__init__(security, self.directory)
        ports = free_ports(brokers + (controllers or brokers))
        self.ports, self.controller_ports = ports[:brokers], ports[brokers:]
        self._voters = dict(enumerate(self.controller_ports, brokers + 1 if controllers else 1))
        self._racks = dict(enumerate(racks or (), 1))
        self.overrides = overrides or {}
        self.nodes = {
            node_id: KafkaNode(self.directory / str(node_id), heap=heap, as_shipped=as_shipped)
            for node_id in range(1, brokers + controllers + 1)
        }

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(f"{HOST}:{port}" for port in self.ports)

    @property
    def bootstrap_controllers(self) -> str:
        return ",".join(f"{HOST}:{port}" for port in self.controller_ports)

    @property
    def pids(self) -> list[int]:
        return [node.process.pid for node in self.nodes.values() if node.process is not None]

    def data_directory(self, node_id: int = 1) -> Path:
        return self.directory / str(node_id) / "data"

    def __enter__(self) -> "ApacheKafka":
        try:
            for node_id in self.nodes:
                self.format(node_id)
            for node in self.nodes.values():
                node.start()
            self.wait_ready()
            self._grant_first_rights()
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        # Without an orderly stop: the directory is deleted, and the last broker of a quorum waits in vain for a controller to
        # release it. One that leaves a class archive has to end by itself.
        if self.nodes[1].process is not None and not class_archive().exists():
            self.nodes[1].stop()
        for node in self.nodes.values():
            node.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def start(self, node_id: int = 1) -> None:
        self.nodes[node_id].start()

    def stop(self, node_id: int = 1) -> None:
        self.nodes[node_id].stop()

    def kill(self, node_id: int = 1) -> None:
        self.nodes[node_id].kill()

    def wait_ready(self) -> None:
        """Wait until a client sees every broker."""
        from confluent_kafka import KafkaException
        from confluent_kafka.admin import AdminClient

        admin = AdminClient(self.client().confluent_kafka | {"log_level": 0})
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            try:
                if len(admin.list_topics(timeout=2).brokers) == len(self.ports):
                    return
            except KafkaException:
                pass
            time.sleep(0.1)
        raise TimeoutError(f"Apache Kafka was not ready within {START_TIMEOUT_SECONDS} s; see {self.directory}/*/log")

    def format(self, node_id: int) -> None:
        replication = min(3, len(self.ports))
        voters = ",".join(f"{i}@{HOST}:{port}" for i, port in self._voters.items())
        listeners = {}
        if node_id <= len(self.ports):
            listeners["broker"] = f"PLAINTEXT://{HOST}:{self.ports[node_id - 1]}"
        if node_id in self._voters:
            listeners["controller"] = f"CONTROLLER://{HOST}:{self._voters[node_id]}"
        settings = {
            "node.id": str(node_id),
            "process.roles": ",".join(listeners),
            "listeners": ",".join(listeners.values()),
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": voters,
            "log.dirs": str(self.data_directory(node_id)),
            "offsets.topic.replication.factor": str(replication),
            "transaction.state.log.replication.factor": str(replication),
            "transaction.state.log.min.isr": str(max(1, replication - 1)),
            "share.coordinator.state.topic.replication.factor": str(replication),
            "share.coordinator.state.topic.min.isr": str(max(1, replication - 1)),
            "group.initial.rebalance.delay.ms": "0",
            **({"broker.rack": self._racks[node_id]} if node_id in self._racks else {}),
            **self.overrides,
        }
        if self.credentials is None:
            self.nodes[node_id].format(settings)
        else:
            self.nodes[node_id].format(self.credentials.secure(settings), self.credentials.scram_users())
