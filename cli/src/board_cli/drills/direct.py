"""Kafka producers with which drills (failure experiments) write directly to their own topics, bypassing the board's services."""

import threading
import time

from board_lessons.events import Event, Kind
from confluent_kafka import KafkaError, Message, Producer

from board_cli.deployment import kafka_clients
from board_cli.drills import labels, texts
from board_cli.drills.picture import Counter
from board_cli.drills.step_events import CLIENT
from board_cli.drills.tail import Tail
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.waiting import attempts

POLL_SECONDS = 0.01
INTERVAL_SECONDS = 0.05
TIMEOUT_SECONDS = 20.0
END_SECONDS = 90.0  # How long `DirectWriting` waits for one acknowledgement, which may span a failover.
PARTITION = 0
ATTEMPT_MS = 3000


class Writer:
    """A producer for one partition, which writes one record at a time."""

    def __init__(self, bootstrap_servers: str, topic: str, partition: int = PARTITION, acks: str = "all") -> None:
        self._topic, self._partition = topic, partition
        settings = {"acks": acks, "linger.ms": 0, "reconnect.backoff.max.ms": 1000}
        self._producer = Producer(kafka_clients.for_producer(bootstrap_servers, settings))

    def write(self, value: bytes, timeout_seconds: float = TIMEOUT_SECONDS) -> float | None:
        """Write one record. Return the seconds until its acknowledgement, or None if it fails or times out."""
        answers: list[KafkaError | None] = []

        def on_delivery(error: KafkaError | None, message: Message) -> None:
            answers.append(error)

        began = time.monotonic()
        self._producer.produce(self._topic, value, partition=self._partition, on_delivery=on_delivery)
        while not answers and time.monotonic() - began < timeout_seconds:
            self._producer.poll(POLL_SECONDS)
        return time.monotonic() - began if answers == [None] else None

    def known_brokers(self) -> list[int]:
        return sorted(self._producer.list_topics(timeout=TIMEOUT_SECONDS).brokers)


def has_enough_replicas(bootstrap_servers: str, topic: str) -> bool:
    """Write with acks=all. Return True if that is acknowledged, and False if the leader responds with NOT_ENOUGH_REPLICAS.

    Raises CliError if only other errors, such as those of a former leader, arrive before the timeout.
    """
    # With retries, the error would be hidden behind a timeout.
    settings = {"acks": "all", "retries": 0, "request.timeout.ms": ATTEMPT_MS}
    producer = Producer(kafka_clients.for_producer(bootstrap_servers, settings))
    answers: list[KafkaError | None] = []
    for _ in attempts(TIMEOUT_SECONDS, INTERVAL_SECONDS):
        producer.produce(topic, b"acks=all", partition=PARTITION, on_delivery=lambda error, _: answers.append(error))
        producer.flush(TIMEOUT_SECONDS)
        for error in answers:
            if error is None or error.code() == KafkaError.NOT_ENOUGH_REPLICAS:
                return error is None
    raise CliError(f"{topic} neither took nor refused a record within {TIMEOUT_SECONDS:.0f} s; see {PROGRAM} status")


class DirectWriting:
    """A context manager that writes numbered records to one partition in a thread. It has the interface of `posting.Posting`."""

    SUMMARY = texts.RECORDS_MEANWHILE  # The message with which a drill reports the counts.

    def __init__(self, bootstrap_servers: str, topic: str, start: int) -> None:
        """`start` is the partition's current end offset."""
        self.taken = self.refused = 0  # The numbers of acknowledged and of failed writes.
        self.silence_seconds = 0.0  # The longest time until a record was acknowledged.
        self._bootstrap_servers, self._topic, self._start = bootstrap_servers, topic, start
        self._accepted: set[bytes] = set()
        self._stop, self._acknowledged = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)

    def __enter__(self) -> "DirectWriting":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def counters(self) -> list[Counter]:
        """Return the counts for the drill's timeline."""
        return [
            Counter(Event(CLIENT, Kind.DONE, labels.ACKNOWLEDGED), lambda: self.taken, is_due=self._thread.is_alive),
            Counter(Event(CLIENT, Kind.FAILED, labels.REFUSED), lambda: self.refused),
        ]

    def wait_for_next(self, timeout_seconds: float) -> bool:
        """Wait for another acknowledgement. Return False on timeout."""
        self._acknowledged.clear()
        return self._acknowledged.wait(timeout_seconds)

    def lost(self, timeout_seconds: float) -> int:
        """Stop writing, and read the partition; returns how many acknowledged records are not in it."""
        self._stop.set()
        self._thread.join()
        with Tail(self._bootstrap_servers, {(self._topic, PARTITION): self._start}) as tail:
            if not tail.read_to_the_end(timeout_seconds):
                raise CliError(f"{self._topic}-{PARTITION} cannot be read within {timeout_seconds:.0f} s; see {PROGRAM} status")
        return len(self._accepted - {record.value for record in tail.records})

    def _write(self) -> None:
        writer, number = Writer(self._bootstrap_servers, self._topic), 0
        while not self._stop.wait(INTERVAL_SECONDS):
            number += 1
            value = f"{self._start}: {number}".encode()
            seconds = writer.write(value, END_SECONDS)
            if seconds is None:
                self.refused += 1
            else:
                self.taken += 1
                self._accepted.add(value)
                self._acknowledged.set()
                self.silence_seconds = max(self.silence_seconds, seconds)
