"""An exactly-once application on a real cluster: its input feeder, its worker processes, and a reader that verifies its output.

The n-th record of a key has the value n. So a worker that copies and a worker that counts have the same output, in each of two
topics: 1, 2, 3, … for every key. Anything else is a loss, a duplicate or an aborted record. The workers are in `workers/`.
"""

import contextlib
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

import psutil
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from crash.chaos_load import QUIET
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.testing.cluster import Cluster
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from waiting import TIMEOUT_SECONDS, wait_until

KILLED = -9  # The exit status after SIGKILL.
PROGRAMS = Path(__file__).with_name("workers")
INPUT, OUTPUTS, GROUP = "in", ("out-a", "out-b"), "workers"
PARTITIONS, WORKERS, KEYS = 3, 2, 12
RECORDS_PER_SECOND = 100
OPEN = ("Ongoing", "PrepareCommit", "PrepareAbort")


def aborted_transactions(data: Path) -> dict[str, bytes]:
    """The entries of `.txnindex` in each partition of the output."""
    return {
        directory.name: b"".join(path.read_bytes() for path in sorted(directory.glob("*.txnindex")))
        for directory in data.glob("out-*")
    }


def python_worker(name: str) -> list[str]:
    return [sys.executable, str(PROGRAMS / name)]


class Feeder(threading.Thread):
    """Writes the input at a steady rate."""

    def __init__(self, bootstrap_servers: str, per_second: int) -> None:
        super().__init__(daemon=True)
        self._per_second = per_second
        self.sent: Counter[bytes] = Counter()
        self._failures: list[KafkaError] = []
        # With several requests in flight librdkafka may raise its epoch after a failover, and write a record twice.
        once = {"enable.idempotence": True, "max.in.flight": 1}
        self._producer = Producer({"bootstrap.servers": bootstrap_servers, **once, **QUIET})
        self._ended = threading.Event()

    def run(self) -> None:
        while not self._ended.wait(1 / self._per_second):
            number = self.sent.total() % KEYS
            key = b"key-%d" % number
            self.sent[key] += 1
            self._producer.produce(INPUT, b"%d" % self.sent[key], key, partition=number % PARTITIONS, on_delivery=self._delivered)
            self._producer.poll(0)

    def _delivered(self, error: KafkaError | None, _: object) -> None:
        if error is not None:
            self._failures.append(error)

    def stop(self) -> None:
        self._ended.set()
        self.join()

    def finish(self) -> None:
        self.stop()
        assert self._producer.flush(TIMEOUT_SECONDS) == 0, "the input was not acknowledged"
        assert not self._failures, self._failures[:3]


class Reader:
    """Reads the committed output while it is written, and fails at the first record that is not the next of its key."""

    def __init__(self, bootstrap_servers: str) -> None:
        self.last: dict[str, Counter[bytes]] = {topic: Counter() for topic in OUTPUTS}
        self._partitions = [TopicPartition(topic, index, 0) for topic in OUTPUTS for index in range(PARTITIONS)]
        self._settings = {"bootstrap.servers": bootstrap_servers, "group.id": GROUP, "enable.auto.commit": False, **QUIET}
        self._consumer = Consumer({**self._settings, "isolation.level": "read_committed", "enable.partition.eof": True})
        self._consumer.assign(self._partitions)
        self._reached: dict[tuple[str, int], int] = {}

    def read(self) -> int:
        """Poll once, and return the total number of records read."""
        for message in self._consumer.consume(10_000, 0.02):
            topic, error = message.topic(), message.error()
            if error is None:
                expected = self.last[topic][message.key()] + 1
                where = f"{topic}-{message.partition()} at {message.offset()}"
                assert int(message.value()) == expected, f"{where}: {message.key()} has {message.value()}, not {expected}"
                self.last[topic][message.key()] = expected
            elif error.code() == KafkaError._PARTITION_EOF:
                self._reached[topic, message.partition()] = message.offset()
        return sum(counts.total() for counts in self.last.values())

    def read_to_the_high_watermarks(self, bootstrap_servers: str) -> None:
        """Read to the end of the log, which is impossible if a transaction hangs in a partition."""
        uncommitted = Consumer({**self._settings, "bootstrap.servers": bootstrap_servers, "isolation.level": "read_uncommitted"})
        ends = {
            (partition.topic, partition.partition): uncommitted.get_watermark_offsets(partition, TIMEOUT_SECONDS)[1]
            for partition in self._partitions
        }
        uncommitted.close()
        wait_until(lambda: self.read() and self._reached == ends, f"the reader is at {ends}")

    def committed_input(self, bootstrap_servers: str) -> int:
        """The sum of the workers' offsets. A new client asks, because an idle one does not notice that the coordinator moved."""
        with closing(Consumer({**self._settings, "bootstrap.servers": bootstrap_servers})) as consumer:
            offsets = consumer.committed([TopicPartition(INPUT, index) for index in range(PARTITIONS)], TIMEOUT_SECONDS)
        return sum(partition.offset for partition in offsets)

    def close(self) -> None:
        self._consumer.close()


class Workers:
    """The processes of the application. One that has ended is started again, as a supervisor would do."""

    def __init__(self, command: Sequence[str], cluster: Cluster, directory: Path) -> None:
        self._command = command
        self._cluster = cluster
        self._directory = directory
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def supervise(self) -> None:
        for number in range(WORKERS):
            process = self._processes.get(number)
            if process is None or process.poll() is not None:
                if process is not None and process.returncode != KILLED:
                    print(f"worker {number} has ended with {process.returncode}: {self.log_tail(number)}", flush=True)
                with self._log(number).open("ab") as log:
                    state = self._directory / f"state-{number}"
                    command = [*self._command, self._cluster.bootstrap_servers, str(number), str(state)]
                    self._processes[number] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def _log(self, number: int) -> Path:
        return self._directory / f"worker-{number}.log"

    def log_tail(self, number: int) -> str:
        return self._log(number).read_text(errors="replace")[-1500:]

    def pause(self) -> None:
        self._call(psutil.Process.suspend, range(WORKERS))

    def resume(self, workers: Sequence[int] = range(WORKERS)) -> None:
        self._call(psutil.Process.resume, workers)

    def _call(self, method: Callable[[psutil.Process], None], workers: Sequence[int]) -> None:
        for worker in workers:
            with contextlib.suppress(psutil.NoSuchProcess):
                process = psutil.Process(self._processes[worker].pid)
                # On Windows, the python.exe of a virtual environment only starts the real one.
                for member in (process, *process.children()):
                    method(member)

    def kill(self) -> None:
        for process in self._processes.values():
            process.kill()
            process.wait()


def coordinators_of(cluster: Cluster, states: Sequence[str]) -> list[int] | None:
    """The coordinator of each transaction in one of these states; None while a coordinator loads."""
    request = ListTransactionsRequest(state_filters=list(states))
    answers = {}
    for node_id in cluster.broker_ids:
        with Connections(cluster.brokers[node_id].bootstrap_servers, "exactly-once") as connections:
            answers[node_id] = connections.any().ask(request, ListTransactionsResponse)
    if any(answer.error_code != ErrorCode.NONE for answer in answers.values()):
        return None
    return [node_id for node_id, answer in answers.items() for _ in answer.transaction_states]


class Application:
    """The feeder, the workers and the reader together."""

    def __init__(self, cluster: Cluster, command: Sequence[str], directory: Path, per_second: int = RECORDS_PER_SECOND) -> None:
        self._cluster = cluster
        self.feeder, self.reader = Feeder(cluster.bootstrap_servers, per_second), Reader(cluster.bootstrap_servers)
        self.workers = Workers(command, cluster, directory)
        self.feeder.start()

    def run_until(self, condition: Callable[[], object], what: str) -> None:
        def step() -> object:
            self.workers.supervise()
            self.reader.read()
            return condition()

        wait_until(step, what)

    def catch_up(self) -> None:
        """Wait until the output has, for every key, a record that was sent after this call began."""
        sent = self.feeder.sent.total() // KEYS + 1
        keys = [b"key-%d" % number for number in range(KEYS)]
        self.run_until(lambda: all(last[key] > sent for last in self.reader.last.values() for key in keys), f"count {sent + 1}")

    def freeze_in_a_transaction(self) -> int:
        """Stop the workers (SIGSTOP) while a transaction is open, and return the id of its coordinator."""
        found: list[int] = []

        def is_caught() -> bool:
            self.workers.pause()
            found.extend(coordinators_of(self._cluster, ["Ongoing"]) or ())
            if not found:
                self.workers.resume()
            return bool(found)

        self.run_until(is_caught, "a transaction is open")
        return found[0]

    def finish(self) -> None:
        """Stop the input, and check that all of it is in the output and the offsets, with no extra record or open transaction."""
        self.feeder.finish()
        sent = self.feeder.sent
        self.run_until(lambda: all(last == sent for last in self.reader.last.values()), f"all {sent.total()} records are there")
        self.workers.kill()
        wait_until(lambda: coordinators_of(self._cluster, OPEN) == [], "no transaction is open")
        self.reader.read_to_the_high_watermarks(self._cluster.bootstrap_servers)
        assert self.reader.last == dict.fromkeys(OUTPUTS, sent), f"{self.reader.last} of {sent}"
        committed = self.reader.committed_input(self._cluster.bootstrap_servers)
        assert committed == sent.total(), f"the offsets have passed {committed} of {sent.total()} records"

    def close(self) -> None:
        self.workers.kill()
        self.feeder.stop()
        self.reader.close()
