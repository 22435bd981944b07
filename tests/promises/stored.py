"""What `write_data` and `test_data` share: the services of a checkout on given databases, and the records of a cluster."""

import hashlib
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

import requests
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from peers.postgresql import binaries
from running_board import RunningBoard
from tinykraft.testing import Cluster
from tinykraft.testing.ports import free_ports
from waiting import TIMEOUT_SECONDS, wait_until

TESTDATA = Path(__file__).with_name("testdata")
DATABASES = ("article", "comment", "web", "search", "notification")
TOPICS = ("article-topic", "comment-topic")
PARTITIONS = [(topic, number) for topic in TOPICS for number in range(3)]
# A consumer group of a user's own program, which nothing of the board moves.
GROUP = "archive"
VALKEY_KEY = "written-by"
KEY_FILES = {"TOKEN_PUBLIC_KEY_FILE": "public.pem", "TOKEN_PRIVATE_KEY_FILE": "private.pem", "DJANGO_SECRET_KEY_FILE": "secret"}


@dataclass(frozen=True)
class Services:
    """The services of a checkout that have a database. `databases`: service -> DATABASE_URL."""

    checkout: Path
    python: Path
    databases: dict[str, str]
    keys: Path
    # Further variables for all of their processes.
    environment: dict[str, str] = field(default_factory=dict)

    @classmethod
    def in_directory(cls, checkout: Path, python: Path, data: Path) -> "Services":
        """The services on the SQLite databases and the keys of a board's data directory."""
        databases = {name: f"sqlite:///{data / name / 'db.sqlite3'}" for name in DATABASES if (data / name).exists()}
        return cls(checkout, python, databases, data / "keys", {"BOARD_DATA": str(data)})

    def manage(self, service: str, *arguments: str) -> str:
        """The output of a command of manage.py, which must succeed."""
        with self._start(service, arguments, {}, subprocess.PIPE) as process:
            output, _ = process.communicate()
        assert process.returncode == 0, f"manage.py {arguments[0]} of {service} failed"
        return output

    @contextmanager
    def serving(self) -> Iterator[RunningBoard]:
        """Migrate, and run the web processes alone: without a broker, their events wait in the outbox."""
        ports = dict(zip(self.databases, free_ports(len(self.databases)), strict=True))
        urls = {service: f"http://127.0.0.1:{port}" for service, port in ports.items()}
        addresses = {f"{service.upper()}_URL": url for service, url in urls.items()}
        with ExitStack() as stack:
            for service, port in ports.items():
                self.manage(service, "migrate", "--no-input")
                process = stack.enter_context(self._start(service, ("web", "--port", str(port)), addresses, None))
                stack.callback(process.kill)
            wait_until(lambda: all(_is_alive(url) for url in urls.values()), "the web processes")
            yield RunningBoard(urls, "")

    @contextmanager
    def working(self, board: RunningBoard, names: list[str], environment: dict[str, str]) -> Iterator[None]:
        """Run the workers of these services beside the web processes of `serving`, on a new broker."""
        with Cluster(1, {"group.initial.rebalance.delay.ms": "0"}) as cluster, ExitStack() as stack:
            admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
            for created in admin.create_topics([NewTopic(topic, 3) for topic in (*TOPICS, "user-topic")]).values():
                created.result(TIMEOUT_SECONDS)
            del admin
            addresses = {f"{service.upper()}_URL": url for service, url in board.urls.items()}
            addresses |= environment | {"KAFKA_BOOTSTRAP_SERVERS": cluster.bootstrap_servers}
            for service in names:
                stack.callback(stack.enter_context(self._start(service, ("worker",), addresses, None)).kill)
            yield

    def _start(
        self, service: str, arguments: tuple[str, ...], addresses: dict[str, str], stdout: int | None
    ) -> subprocess.Popen[str]:
        nowhere = f"127.0.0.1:{free_ports(1)[0]}"
        environment = {
            "DATABASE_URL": self.databases[service],
            "KAFKA_BOOTSTRAP_SERVERS": nowhere,
            "VALKEY_URL": f"redis://{nowhere}/0",
            **{
                f"{name}_URL": f"http://{nowhere}"
                for name in ("ARTICLE", "COMMENT", "POPULAR", "READ_VIEW", "SEARCH", "NOTIFICATION")
            },
            **{variable: str(self.keys / name) for variable, name in KEY_FILES.items()},
            "BOARD_UPLOADS": str(self.keys.parent / "uploads"),
            **self.environment,
            **addresses,
        }
        command = [str(self.python), str(self.checkout / "services" / service / "manage.py"), *arguments]
        return subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=stdout, text=True)


def _is_alive(url: str) -> bool:
    with suppress(requests.ConnectionError):
        return requests.get(f"{url}/livez", timeout=TIMEOUT_SECONDS).ok
    return False


def postgresql_tool(name: str, *arguments: object) -> None:
    """Run psql or pg_dump, which must succeed."""
    subprocess.run([binaries() / name, *map(str, arguments)], check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT_SECONDS)


def create_databases(server_url: str, services: list[str]) -> dict[str, str]:
    """An empty database for each service, on the server of this URL; service -> URL."""
    postgresql_tool("psql", server_url, *(f"--command=CREATE DATABASE {service}" for service in services))
    return {service: f"{server_url.rpartition('/')[0]}/{service}" for service in services}


@contextmanager
def consumer_of_group(bootstrap_servers: str) -> Iterator[Consumer]:
    """A consumer of GROUP that commits only when it is told to."""
    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": GROUP, "enable.auto.commit": False})
    try:
        yield consumer
    finally:
        consumer.close()


def committed(consumer: Consumer) -> dict[str, int]:
    """The group's offsets, by `topic:partition`."""
    found = consumer.committed([TopicPartition(*partition) for partition in PARTITIONS], TIMEOUT_SECONDS)
    return {f"{one.topic}:{one.partition}": one.offset for one in found}


def records(consumer: Consumer) -> dict[str, str]:
    """A digest of every record's time, key and value, by `topic:partition:offset`."""
    count = sum(consumer.get_watermark_offsets(TopicPartition(*partition), TIMEOUT_SECONDS)[1] for partition in PARTITIONS)
    consumer.assign([TopicPartition(*partition, 0) for partition in PARTITIONS])
    found = {}
    for record in consumer.consume(count, TIMEOUT_SECONDS):
        assert record.error() is None, record.error()
        content = repr((record.timestamp(), record.key(), record.value())).encode()
        found[f"{record.topic()}:{record.partition()}:{record.offset()}"] = hashlib.sha256(content).hexdigest()[:16]
    assert len(found) == count
    return dict(sorted(found.items()))
