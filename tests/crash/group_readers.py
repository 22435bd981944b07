"""Threads that read as the only member of a consumer group or a share group, and report redelivery of a finished record."""

import threading
from collections import Counter

from confluent_kafka import AcknowledgeType, Consumer, KafkaException, ShareConsumer


class Reader(threading.Thread):
    """Reads until its context ends. `done` has the records that the cluster has confirmed as committed or acknowledged."""

    def __init__(self, servers: str, group: str, topic: str) -> None:
        super().__init__(name=group)
        self.settings = {"bootstrap.servers": servers, "group.id": group, "log_level": 3}
        self.topic = topic
        self.seen: set[bytes] = set()
        self.done: set[bytes] = set()
        self.problems: list[str] = []
        self.left = threading.Event()

    def __enter__(self) -> "Reader":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.left.set()
        self.join()

    def note(self, value: bytes) -> None:
        self.seen.add(value)
        if value in self.done:
            self.problems.append(f"{self.name} got {value!r} again")


class Member(Reader):
    def run(self) -> None:
        changes: Counter[str] = Counter()
        settings = {"group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.commit": False}
        consumer = Consumer(self.settings | settings)
        consumer.subscribe([f"^{self.topic}$"], on_revoke=lambda *_: changes.update(["revoked"]))
        read: set[bytes] = set()
        while not self.left.is_set():
            for message in consumer.consume(100, 0.2):
                if not message.error():
                    self.note(message.value())
                    read.add(message.value())
            try:
                if read:
                    consumer.commit(asynchronous=False)
                    self.done, read = self.done | read, set()
            except KafkaException:
                continue
        if changes:
            self.problems.append(f"{self.name} lost its partitions")
        consumer.close()


class Sharer(Reader):
    def run(self) -> None:
        consumer = ShareConsumer(self.settings | {"share.acknowledgement.mode": "explicit", "fetch.wait.max.ms": 200})
        consumer.subscribe([self.topic])
        while not self.left.is_set():
            messages = [message for message in consumer.poll(0.2) if not message.error()]
            for message in messages:
                self.note(message.value())
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)
            confirmed = {key.partition for key, error in consumer.commit_sync(30).items() if error is None}
            self.done |= {message.value() for message in messages if message.partition() in confirmed}
        consumer.close()
