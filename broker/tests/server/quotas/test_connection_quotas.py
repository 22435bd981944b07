"""Which connections are closed when there are too many, and which never are."""

from dataclasses import dataclass, field

from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.server.connections.acceptor import SWEEP_MS
from tinykraft.server.quotas.connection_quotas import NEWCOMER_MS, NEWCOMERS_MAX, PEERS_MAX, ConnectionQuotas

from ..wire import Client
from ..world import running

LATER_MS = 10 * NEWCOMER_MS


@dataclass(eq=False)
class One:
    """A connection that only counts."""

    all: "dict[One, None]" = field(repr=False)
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
    given = {name.replace("_", "."): value for name, value in settings.items()}
    return ConnectionQuotas(BrokerConfig(SHIPPED | given), open_max)


def test_the_least_recently_used_are_closed_first_those_without_a_request() -> None:
    there: dict[One, None] = {}
    waits = One(there, last_active_ms=1, awaits_response=True)
    recent, oldest, older = (One(there, last_active_ms=used_ms) for used_ms in (30, 10, 20))
    quotas(max_connections="2").enforce(there, LATER_MS)
    assert list(there) == [waits, recent]
    assert "max.connections=2" in oldest.reason
    assert "max.connections=2" in older.reason


def test_nodes_are_not_counted_and_not_closed() -> None:
    there: dict[One, None] = {}
    kept = [One(there, is_peer=True) for _ in range(10)] + [One(there, last_active_ms=1)]
    One(there)
    quotas(max_connections="1").enforce(there, LATER_MS)
    assert list(there) == kept


def test_so_many_cannot_be_nodes() -> None:
    there: dict[One, None] = {}
    for used_ms in range(PEERS_MAX + 2):
        One(there, last_active_ms=used_ms, is_peer=True)
    quotas(max_connections="100").enforce(there, LATER_MS)
    assert [one.last_active_ms for one in there] == list(range(PEERS_MAX + 2 - 100, PEERS_MAX + 2))


def test_the_controllers_listener_has_room_of_its_own() -> None:
    there: dict[One, None] = {}
    for listener in ("PLAINTEXT", "CONTROLLER"):
        for _ in range(3):
            One(there, listener_name=listener)
    quotas(max_connections="2").enforce(there, LATER_MS)
    assert [one.listener_name for one in there] == ["PLAINTEXT"] * 2 + ["CONTROLLER"] * 2


def test_so_has_an_inter_broker_listener_beside_others() -> None:
    there: dict[One, None] = {}
    listeners = "PLAINTEXT://:9092,OTHER://:9094,INSIDE://:9095,CONTROLLER://:9093"
    for listener in ("PLAINTEXT", "OTHER", "INSIDE"):
        for used_ms in range(3):
            One(there, listener_name=listener, last_active_ms=used_ms)
    security = "PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT"
    limits = quotas(
        max_connections="2",
        listeners=listeners,
        inter_broker_listener_name="INSIDE",
        listener_security_protocol_map=security,
        advertised_listeners="PLAINTEXT://a:9092,OTHER://a:9094,INSIDE://a:9095",
    )
    limits.enforce(there, LATER_MS)
    assert [one.listener_name for one in there] == ["PLAINTEXT", "OTHER", "INSIDE", "INSIDE"]


def test_the_clients_of_one_address() -> None:
    there: dict[One, None] = {}
    other = One(there, client_host="10.0.0.2")
    leaked = [One(there, last_active_ms=number) for number in range(5)]
    quotas(max_connections_per_ip="3").enforce(there, LATER_MS)
    assert list(there) == [other, *leaked[2:]]
    assert "max.connections.per.ip=3" in leaked[0].reason


def test_what_the_process_may_open_is_a_limit_too() -> None:
    there: dict[One, None] = {}
    leaked = [One(there, last_active_ms=number) for number in range(8)]
    quotas(open_max=5).enforce(there, LATER_MS)
    assert list(there) == leaked[3:]
    assert "ulimit -n" in leaked[0].reason


def test_newcomers_are_let_in_and_bounded() -> None:
    """Any of them may be a node; which ones are not closed at once, however many clients there are."""
    there: dict[One, None] = {}
    limits = quotas(max_connections="3")
    most = 0
    for now_ms in range(LATER_MS, LATER_MS + NEWCOMER_MS // 2):
        newcomer = One(there, opened_ms=now_ms, last_active_ms=now_ms)
        limits.opened(there, now_ms)
        assert newcomer in there
        most = max(most, len(there))
    assert NEWCOMERS_MAX <= most <= 2 * NEWCOMERS_MAX + 1
    limits.enforce(there, 2 * LATER_MS)
    assert len(there) == 3


def test_a_broker_closes_the_oldest_client_and_serves_the_newest() -> None:
    with running(max_connections="3") as node:
        clients = [Client(node) for _ in range(4)]
        assert not any(client.transport.aborted for client in clients)
        node.pass_time(1)
        clients[0].feed(b"\0")
        node.pass_time(NEWCOMER_MS + 2 * SWEEP_MS)
        assert [client.transport.aborted for client in clients] == [False, True, False, False]


def test_a_listener_may_have_a_lower_limit() -> None:
    there: dict[One, None] = {}
    oldest, newest = (One(there, last_active_ms=used_ms) for used_ms in (1, 2))
    others = [One(there, listener_name="CONTROLLER") for _ in range(3)]
    quotas(listener_name_plaintext_max_connections="1").enforce(there, LATER_MS)
    assert list(there) == [newest, *others]
    assert "listener.name.plaintext.max.connections=1" in oldest.reason
