"""Counts the bytes that a `Watch` downloads from a real broker, and checks that the lag in seconds is known nonetheless."""

import asyncio
import random
import time
from collections.abc import Callable, Iterator
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from tinykraft.testing import BrokerProcess
from tinykraft_cluster import budget, skips
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.events import membership_of
from tinykraft_cluster.snapshots import PAUSE_SECONDS_MAX, Watch
from tinykraft_cluster.values import Group, Position
from waiting import TIMEOUT_SECONDS

pytestmark = pytest.mark.ci
BATCH_BYTES = 200_000
HOUR_MS = 3_600_000


class Scene:
    """A broker of its own with the topic `orders`, and the number of bytes that watches have received from it."""

    def __init__(self, servers: str) -> None:
        self.servers = servers
        self.received_bytes = 0
        self.producer = Producer({"bootstrap.servers": servers})

    def write(self, size: int = BATCH_BYTES, timestamp: int = 0) -> None:
        """Write one record in a batch of its own. The timestamp 0 stands for the present."""
        self.producer.produce("orders", random.randbytes(size), partition=0, timestamp=timestamp)
        assert self.producer.flush(TIMEOUT_SECONDS) == 0

    def commit(self, offset: int, group: str = "readers") -> None:
        with closing(Consumer({"bootstrap.servers": self.servers, "group.id": group})) as consumer:
            consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)

    def visit(self) -> None:
        """Join `readers`, read a record, and leave without a commit."""
        settings = {"bootstrap.servers": self.servers, "group.id": "readers", "enable.auto.commit": False}
        with closing(Consumer(settings)) as consumer:
            consumer.subscribe(["orders"])
            assert consumer.poll(TIMEOUT_SECONDS).error() is None

    def write_transaction(self) -> None:
        producer = Producer({"bootstrap.servers": self.servers, "transactional.id": "writer"})
        producer.init_transactions(TIMEOUT_SECONDS)
        producer.begin_transaction()
        producer.produce("orders", b"x", partition=0)
        producer.commit_transaction(TIMEOUT_SECONDS)

    def positions(self, *steps: Callable[[], object]) -> list[Position]:
        return [group.positions[0] for group in self.groups(*steps)]

    def groups(self, *steps: Callable[[], object]) -> list[Group]:
        """Return `readers` at first and after each step. The bytes of the first snapshot are not counted."""

        async def watch() -> list[Group]:
            async with Watch(self.servers, TIMEOUT_SECONDS) as cluster_watch:
                found = [await cluster_watch.snapshot()]
                self.received_bytes = 0
                for step in steps:
                    step()
                    found.append(await cluster_watch.snapshot())
                return [cluster.groups["readers"] for cluster in found]

        return asyncio.run(watch())


@pytest.fixture
def scene(monkeypatch: pytest.MonkeyPatch) -> Iterator[Scene]:
    receive = Connection.data_received

    def counted(self: Connection, data: bytes) -> None:
        made.received_bytes += len(data)
        receive(self, data)

    monkeypatch.setattr(Connection, "data_received", counted)
    # Neither the speed of the machine nor the time that passes may change the result.
    monkeypatch.setattr("tinykraft_cluster.snapshots.SOFT_TIMEOUT_SECONDS", TIMEOUT_SECONDS)
    monkeypatch.setattr("tinykraft_cluster.ages.ERROR_MS_MAX", TIMEOUT_SECONDS * 1000)
    monkeypatch.setattr(budget, "BYTES_PER_SECOND", 0)
    with BrokerProcess(overrides={"offsets.topic.num.partitions": "5", "transaction.state.log.num.partitions": "5"}) as broker:
        made = Scene(broker.bootstrap_servers)
        yield made


@pytest.mark.full
def test_new_records_are_dated_without_a_download_even_in_a_cluster_with_transactions(scene: Scene) -> None:
    scene.write_transaction()
    scene.write()
    scene.commit(2)
    steps = [lambda offset=offset: (scene.write(), scene.commit(offset)) for offset in range(3, 9)]
    positions = scene.positions(*steps)
    assert all(position.lag == 1 and 0 < position.seconds_behind < TIMEOUT_SECONDS for position in positions)
    assert scene.received_bytes < BATCH_BYTES / 4


@pytest.mark.full
def test_old_backlog_of_large_batches_is_fetched_within_the_budget_and_then_estimated(scene: Scene) -> None:
    for hours in range(6, 0, -1):
        scene.write(timestamp=int(time.time() * 1000) - hours * HOUR_MS)
    scene.commit(0)
    positions = scene.positions(*(lambda offset=offset: scene.commit(offset) for offset in range(1, 6)))
    assert [position.seconds_behind / 3600 for position in positions] == pytest.approx([6, 5, 4, 3, 2, 1], abs=0.6)
    assert scene.received_bytes < 1.25 * BATCH_BYTES


@pytest.mark.full
def test_rewind_gets_its_age_although_other_fetches_have_run_into_debt(scene: Scene) -> None:
    for hours in range(4, 0, -1):
        scene.write(timestamp=int(time.time() * 1000) - hours * HOUR_MS)
    scene.commit(1)
    *_, rewound = scene.positions(lambda: scene.commit(2), lambda: scene.commit(0))
    assert rewound.seconds_behind / 3600 == pytest.approx(4, abs=0.1)


@pytest.mark.full
def test_member_that_comes_and_goes_between_two_snapshots_is_noticed_but_a_commit_is_no_visit(scene: Scene) -> None:
    scene.write(10)
    scene.commit(0)
    groups = scene.groups(scene.visit, lambda: scene.commit(0), scene.visit)
    assert [group.member_count for group in groups] == [0, 0, 0, 0]
    assert [group.unseen_generation for group in groups] == [None, 1, 1, 3]  # Leaving begins a generation too.
    fingerprints = [membership_of(group, 0).fingerprint for group in groups]
    assert [fingerprints.index(fingerprint) for fingerprint in fingerprints] == [0, 1, 1, 3]


def test_log_start_under_a_backlog_is_new_in_every_snapshot(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft_cluster.snapshots.SELDOM_SECONDS", 10 * TIMEOUT_SECONDS)
    for _ in range(20):
        scene.write(10)
    scene.commit(0)
    admin = AdminClient({"bootstrap.servers": scene.servers})

    def delete() -> None:
        for deleted in admin.delete_records([TopicPartition("orders", 0, 5)]).values():
            deleted.result(TIMEOUT_SECONDS)

    assert [position.log_start for position in scene.positions(delete)] == [0, 5]


@pytest.mark.full
def test_marker_at_which_a_group_stands_is_no_lag_although_the_budget_is_spent(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "BURST_BYTES", 0)
    scene.write_transaction()
    scene.commit(2)
    steps = lambda: (scene.write_transaction(), scene.commit(3)), lambda: monkeypatch.setattr(skips, "STANDING_SECONDS", 0)
    assert [position.lag for position in scene.positions(*steps)] == [0, 1, 0]


@pytest.mark.full
@pytest.mark.parametrize("timestamp", [-1, 1, 1_700_000_000], ids=["missing", "tiny", "seconds"])
def test_record_without_a_plausible_timestamp_has_no_age(scene: Scene, timestamp: int) -> None:
    scene.write(10, timestamp)
    scene.commit(0)
    assert [(position.lag, position.seconds_behind) for position in scene.positions()] == [(1, None)]


@pytest.mark.full
def test_polling_fifty_groups_with_the_advised_pause_stays_under_ten_kilobytes_a_second(scene: Scene) -> None:
    scene.write(10)
    for number in range(50):
        scene.commit(0, f"a-group-with-a-long-name-of-its-own-{number}")

    async def watch() -> float:
        async with Watch(scene.servers, TIMEOUT_SECONDS) as cluster_watch:
            await cluster_watch.snapshot()
            scene.received_bytes = 0
            await cluster_watch.snapshot()
            return cluster_watch.pause_seconds()

    pause_seconds = asyncio.run(watch())
    assert 1 < pause_seconds < PAUSE_SECONDS_MAX
    assert scene.received_bytes / pause_seconds < 10_000
