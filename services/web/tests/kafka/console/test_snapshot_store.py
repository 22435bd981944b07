"""Tests of the cluster snapshots in a real Valkey, and of the sampler, which stores them only while a page asks for them.

The sampler is the worker's thread that polls the Kafka cluster for the console's pages. In Valkey, the stream `kept` has the
snapshots, the key `wanted` says that a page is asking, and `working` that the sampler is active. Stored data calls a
snapshot a "look".

`server` is a real Valkey server. `next_snapshot(previous, time in ms, cluster)` builds a snapshot.
"""

import threading
import time
from collections.abc import Iterator
from typing import Any, Self

import pytest
from board_web.base.valkey_names import CLUSTER_CHANNEL, GROUPS_MONITORED, SAMPLER_WORKING, SNAPSHOTS, SNAPSHOTS_WANTED
from board_web.kafka.console import board_backend, sampler, snapshot_store, snapshots
from board_web.kafka.console.history import next_snapshot
from board_web.kafka.console.offsets import store
from board_web.kafka.console.sampler import Sampler
from board_web.kafka.console.snapshots import Snapshot, encode, shown
from django.core.exceptions import BadRequest
from django.test import RequestFactory
from peers.valkey import ValkeyServer
from redis import Redis
from servicekit.rest.problems import Unavailable
from tinykraft_cluster.snapshots import NoResponse
from tinykraft_cluster.values import Broker, Cluster
from waiting import TIMEOUT_SECONDS, wait_until


def cluster(number: int = 0) -> Cluster:
    """Return a cluster whose id is this number, so that tests can tell snapshots apart."""
    return Cluster(str(number), {1: Broker(1, "localhost", 1, fenced=False, answers=True)})


def ask(query: str = "") -> Snapshot:
    """Return the snapshot that a page with this query gets. `at` is a Unix time in ms, or relative to now if it is negative."""
    return shown(RequestFactory().get(f"/console{query}"))


@pytest.fixture
def client(server: ValkeyServer, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Redis]:
    settings.VALKEY_URL = server.url
    # A busy machine may need long for the first snapshot.
    monkeypatch.setattr(snapshot_store, "TIMEOUT_SECONDS", 2 * TIMEOUT_SECONDS)
    monkeypatch.setattr(snapshot_store, "WAIT_MS", int(1000 * TIMEOUT_SECONDS))
    with snapshot_store.connect(server.url) as valkey:
        monkeypatch.setattr(board_backend, "_valkey", lambda url: valkey)
        valkey.flushall()
        yield valkey


class FakeWatch:
    """A fake cluster watcher that returns a different snapshot each time, or does not answer."""

    looks = 0  # The number of full snapshots so far.
    answers = True

    def __init__(self, bootstrap_servers: str, security: object) -> None:
        import asyncio

        self.disturbed = asyncio.Event()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        """Nothing is open."""

    async def overview(self) -> Cluster:
        """Return the cheap summary that the sampler polls while it is idle."""
        return cluster()

    async def snapshot(self) -> Cluster:
        if not FakeWatch.answers:
            raise NoResponse("silence")
        FakeWatch.looks += 1
        return cluster(FakeWatch.looks)


@pytest.fixture
def sampling(client: Redis, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Sampler]:
    """Run the sampler of a club's board in a thread, against the fake watcher."""
    settings.MODE = "club"
    monkeypatch.setattr(sampler, "Watch", FakeWatch)
    monkeypatch.setattr(sampler, "IDLE_SECONDS", 0.05)
    monkeypatch.setattr(FakeWatch, "looks", 0)
    monkeypatch.setattr(FakeWatch, "answers", True)
    stop, running = threading.Event(), Sampler()
    thread = threading.Thread(target=running.run, args=(stop,))
    thread.start()
    yield running
    stop.set()
    thread.join(30)
    assert not thread.is_alive()


@pytest.mark.usefixtures("sampling")
@pytest.mark.full
def test_sampler_takes_snapshots_only_while_pages_ask_for_them(client: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    with client.pubsub() as subscription:
        subscription.subscribe(CLUSTER_CHANNEL)
        # The sampler has published which brokers are up, but has taken no full snapshot.
        wait_until(lambda: (subscription.get_message() or {}).get("type") == "message", "news")
    assert FakeWatch.looks == 0
    assert ask().cluster.brokers == cluster().brokers
    wait_until(lambda: FakeWatch.looks > 2, "more snapshots")
    # When no page asks any more, the sampler becomes idle. The next page must get a new snapshot, not the last stored one.
    client.delete(SNAPSHOTS_WANTED)
    wait_until(lambda: not client.exists(SAMPLER_WORKING), "the sampler to become idle")
    snapshot_count = FakeWatch.looks
    assert int(ask().cluster.cluster_id) > snapshot_count


@pytest.mark.ci
@pytest.mark.usefixtures("sampling")
def test_learners_board_records_offsets_while_nobody_looks(client: Redis, settings: Any) -> None:
    settings.MODE = "learner"
    wait_until(lambda: all(client.zcard(resolution.key) for resolution in store.RESOLUTIONS), "a sample in each resolution")
    assert snapshot_store.last(client) is None


def cluster_up(running: Sampler) -> list[float]:
    """Scrape the sampler, and return the values of the metric that says whether a broker responds."""
    return [metric.samples[0].value for metric in running.metrics() if metric.name == "tinykraft_cluster_up"]


@pytest.mark.ci
def test_scrapes_keep_a_clubs_statuses_current_without_the_pace_of_an_open_page(
    client: Redis, sampling: Sampler, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sampler, "LAG_SECONDS", 1)
    wait_until(lambda: cluster_up(sampling) == [1], "the metrics of a snapshot")
    FakeWatch.answers = False
    wait_until(lambda: cluster_up(sampling) == [0], "the metrics of an outage")
    assert snapshot_store.last(client) is None
    assert 0 < client.ttl(GROUPS_MONITORED) <= snapshot_store.MONITORED_SECONDS


def test_standby_replica_reports_no_metrics_but_keeps_the_leader_recording(client: Redis) -> None:
    assert Sampler().metrics() == []
    assert snapshot_store.is_monitored(client)


@pytest.mark.ci
@pytest.mark.usefixtures("sampling")
def test_last_snapshot_is_served_when_no_broker_answers() -> None:
    assert ask().is_current
    FakeWatch.answers = False
    wait_until(lambda: not ask().cluster.alive, "a snapshot in which no broker answers")
    snapshot = ask()
    assert not snapshot.is_current and snapshot.cluster.brokers[1].host == "localhost"
    assert snapshot.cluster.failures == ("silence",)


def test_earlier_snapshot_is_found_by_its_time(client: Redis) -> None:
    first_ms = int(time.time() * 1000) - 100_000
    # Store the snapshots 0, 1 and 2, ten seconds apart. A stream entry's id is its time.
    for number in range(3):
        client.xadd(
            SNAPSHOTS,
            {"look": encode(next_snapshot(None, first_ms + number, cluster(number)))},
            id=f"{first_ms + number * 10_000}",
        )
    # A time selects the last snapshot until then, or else the oldest one.
    assert [ask(f"?at={first_ms + delay_ms}").cluster.cluster_id for delay_ms in (-5, 0, 9_999, 10_000, 99_999)] == [
        "0",
        "0",
        "0",
        "1",
        "2",
    ]
    # The result carries the requested time, limited to the range from the oldest snapshot until now.
    assert [ask(f"?at={first_ms + delay_ms}").at_ms - first_ms for delay_ms in (-5, 10_500)] == [0, 10_500]
    assert ask(f"?at={first_ms + 10**9}").at_ms <= time.time() * 1000
    assert ask(f"?at=-{'9' * 14}").at_ms == first_ms
    assert ask("?at=-3000").at_ms == pytest.approx(time.time() * 1000 - 3000, abs=60_000)


@pytest.mark.parametrize("at", ["soon", "-", "1.5", "9" * 20, "٣"])
def test_invalid_time_is_rejected(client: Redis, at: str) -> None:
    with pytest.raises(BadRequest, match=r"at: .* is no time in milliseconds"):
        ask(f"?at={at}")


def test_missing_or_unreadable_snapshot_raises_unavailable(client: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshot_store, "WAIT_MS", 1)
    with pytest.raises(Unavailable, match="does the worker of this service run"):
        ask()
    client.xadd(SNAPSHOTS, {"look": b"what another release wrote"})
    with pytest.raises(Unavailable, match="this is not a cluster snapshot"):
        ask()
    assert snapshots.LAGS_MAX * snapshots.LAG_SECONDS == 600  # The lag history covers ten minutes.
