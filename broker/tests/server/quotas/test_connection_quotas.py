"""Tests which connections are closed when a connection limit is exceeded, mostly with fake connections.

A new connection is never refused, because it may come from another node of the cluster (a "peer"). Instead `enforce(connections,
now_ms)` closes the least recently used clients. Up to `NEWCOMERS_MAX` connections younger than `NEWCOMER_MS` may exceed the
limit. `connected` is a dict used as an ordered set.
"""

from dataclasses import dataclass, field

from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.server.connections.acceptor import SWEEP_MS
from tinykraft.server.quotas.connection_quotas import NEWCOMER_MS, NEWCOMERS_MAX, PEERS_MAX, ConnectionQuotas

from ..wire import Client
from ..world import running

LATER_MS = 10 * NEWCOMER_MS  # a time at which no connection opened at 0 is new any more


@dataclass(eq=False)
class FakeClient:
    """A fake connection that adds itself to `all`, and removes itself when it is aborted."""

    all: "dict[FakeClient, None]" = field(repr=False)
    listener_name: str = "PLAINTEXT"
    client_host: str = "10.0.0.1"
    opened_ms: int = 0
    last_active_ms: int = 0
    is_peer: bool = False
    is_unauthenticated: bool = False
    awaits_response: bool = False
    reason: str = ""

    def __post_init__(self) -> None:
        self.all[self] = None

    def abort(self, reason: str) -> None:
        self.reason = reason
        del self.all[self]


def quotas(open_max: int = 10_000, **settings: str) -> ConnectionQuotas:
    """Build the limits from these settings (underscores for dots). `open_max` is what the file descriptors allow."""
    given = {name.replace("_", "."): value for name, value in settings.items()}
    return ConnectionQuotas(BrokerConfig(SHIPPED | given), open_max)


def test_least_recently_used_clients_without_a_pending_request_close_first() -> None:
    connected: dict[FakeClient, None] = {}
    waits = FakeClient(connected, last_active_ms=1, awaits_response=True)
    recent, oldest, older = (FakeClient(connected, last_active_ms=used_ms) for used_ms in (30, 10, 20))
    quotas(max_connections="2").enforce(connected, LATER_MS)
    assert list(connected) == [waits, recent]
    assert "max.connections=2" in oldest.reason
    assert "max.connections=2" in older.reason


def test_nodes_are_not_counted_and_not_closed() -> None:
    connected: dict[FakeClient, None] = {}
    kept = [FakeClient(connected, is_peer=True) for _ in range(10)] + [FakeClient(connected, last_active_ms=1)]
    FakeClient(connected)
    quotas(max_connections="1").enforce(connected, LATER_MS)
    assert list(connected) == kept


def test_implausibly_many_peers_are_treated_as_clients() -> None:
    connected: dict[FakeClient, None] = {}
    for used_ms in range(PEERS_MAX + 2):
        FakeClient(connected, last_active_ms=used_ms, is_peer=True)
    quotas(max_connections="100").enforce(connected, LATER_MS)
    assert [client.last_active_ms for client in connected] == list(range(PEERS_MAX + 2 - 100, PEERS_MAX + 2))


def test_controller_listener_has_a_separate_limit() -> None:
    connected: dict[FakeClient, None] = {}
    for listener in ("PLAINTEXT", "CONTROLLER"):
        for _ in range(3):
            FakeClient(connected, listener_name=listener)
    quotas(max_connections="2").enforce(connected, LATER_MS)
    assert [client.listener_name for client in connected] == ["PLAINTEXT"] * 2 + ["CONTROLLER"] * 2


def test_dedicated_inter_broker_listener_has_a_separate_limit() -> None:
    connected: dict[FakeClient, None] = {}
    listeners = "PLAINTEXT://:9092,OTHER://:9094,INSIDE://:9095,CONTROLLER://:9093"
    for listener in ("PLAINTEXT", "OTHER", "INSIDE"):
        for used_ms in range(3):
            FakeClient(connected, listener_name=listener, last_active_ms=used_ms)
    security = "PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT"
    limits = quotas(
        max_connections="2",
        listeners=listeners,
        inter_broker_listener_name="INSIDE",
        listener_security_protocol_map=security,
        advertised_listeners="PLAINTEXT://a:9092,OTHER://a:9094,INSIDE://a:9095",
    )
    limits.enforce(connected, LATER_MS)
    assert [client.listener_name for client in connected] == ["PLAINTEXT", "OTHER", "INSIDE", "INSIDE"]


def test_per_ip_limit_closes_only_clients_of_that_address() -> None:
    connected: dict[FakeClient, None] = {}
    other = FakeClient(connected, client_host="10.0.0.2")
    leaked = [FakeClient(connected, last_active_ms=number) for number in range(5)]
    quotas(max_connections_per_ip="3").enforce(connected, LATER_MS)
    assert list(connected) == [other, *leaked[2:]]
    assert "max.connections.per.ip=3" in leaked[0].reason


def test_file_descriptor_limit_is_enforced() -> None:
    connected: dict[FakeClient, None] = {}
    leaked = [FakeClient(connected, last_active_ms=number) for number in range(8)]
    quotas(open_max=5).enforce(connected, LATER_MS)
    assert list(connected) == leaked[3:]
    assert "ulimit -n" in leaked[0].reason


def test_new_connections_briefly_exceed_the_limit_within_a_bound() -> None:
    """Any new connection may come from another node, so it is not closed at once."""
    connected: dict[FakeClient, None] = {}
    limits = quotas(max_connections="3")
    most = 0
    for now_ms in range(LATER_MS, LATER_MS + NEWCOMER_MS // 2):
        newcomer = FakeClient(connected, opened_ms=now_ms, last_active_ms=now_ms)
        limits.opened(connected, now_ms)
        assert newcomer in connected
        most = max(most, len(connected))
    assert NEWCOMERS_MAX <= most <= 2 * NEWCOMERS_MAX + 1
    limits.enforce(connected, 2 * LATER_MS)
    assert len(connected) == 3


def test_a_broker_closes_the_oldest_client_and_serves_the_newest() -> None:
    with running(max_connections="3") as node:
        clients = [Client(node) for _ in range(4)]
        assert not any(client.transport.aborted for client in clients)
        node.pass_time(1)
        clients[0].feed(b"\0")
        node.pass_time(NEWCOMER_MS + 2 * SWEEP_MS)
        assert [client.transport.aborted for client in clients] == [False, True, False, False]


def test_a_listener_may_have_a_lower_limit() -> None:
    connected: dict[FakeClient, None] = {}
    oldest, newest = (FakeClient(connected, last_active_ms=used_ms) for used_ms in (1, 2))
    others = [FakeClient(connected, listener_name="CONTROLLER") for _ in range(3)]
    quotas(listener_name_plaintext_max_connections="1").enforce(connected, LATER_MS)
    assert list(connected) == [newest, *others]
    assert "listener.name.plaintext.max.connections=1" in oldest.reason
