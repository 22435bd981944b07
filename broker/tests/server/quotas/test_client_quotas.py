"""Tests byte-rate quotas on a broker with a simulated clock: which quota applies, who shares it, and the resulting rates.

`User(node, name)` is a connection of that user (by default alice) with the client id "c": `feed` passes it raw bytes, `ask` and
`answer` wait for a response, and `go` disconnects. A "muted" connection is not read during its throttle time (KIP-219).
"""

from collections.abc import Iterator

import pytest
from tinykraft.metadata.quotas import CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE
from tinykraft.principal import Principal
from tinykraft.server.quotas import client_quotas
from tinykraft.server.services import RequestContext
from tinykraft_wire.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData
from tinykraft_wire.protocol.messages.describe_client_quotas import ComponentData, DescribeClientQuotasRequest

from ..guarded import User, fetch
from ..wire import frame
from ..world import Node, batch, codes, produce_request, running

Entity = dict[str, str | None]
# From the most specific entity to the least. None is the default entity, which matches any name.
PRECEDENCE: list[Entity] = [
    {"user": "alice", "client-id": "c"},
    {"user": "alice", "client-id": None},
    {"user": "alice"},
    {"user": None, "client-id": "c"},
    {"user": None, "client-id": None},
    {"user": None},
    {"client-id": "c"},
    {"client-id": None},
]


@pytest.fixture
def node() -> Iterator[Node]:
    with running() as made:
        made.topic("t")
        yield made


def alter(node: Node, entity: Entity, value: float | None, key: str = PRODUCER_BYTE_RATE, *, validate_only: bool = False) -> str:
    """Set an entity's quota, or remove it with None, and return the name of the error code."""
    parts = [EntityData(entity_type=kind, entity_name=name) for kind, name in entity.items()]
    entry = EntryData(entity=parts, ops=[OpData(key=key, value=value or 0, remove=value is None)])
    return codes(node.ask(AlterClientQuotasRequest(entries=[entry], validate_only=validate_only)).entries)[0]


def quota_of(node: Node, user: str, client_id: str) -> client_quotas.Quota | None:
    context = RequestContext(0, client_id, "10.0.0.1", "PLAINTEXT", print, principal=Principal(user))
    found: client_quotas.Quota | None = node.services.quotas.find(
        node.services.metadata.image.quotas, PRODUCER_BYTE_RATE, context
    )
    return found


def test_the_most_specific_quota_applies_and_is_shared_by_what_it_names(node: Node) -> None:
    for number, entity in enumerate(PRECEDENCE, 1):
        alter(node, entity, number)
    alter(node, PRECEDENCE[0], 99, CONSUMER_BYTE_RATE)
    for number, entity in enumerate(PRECEDENCE, 1):
        quota = quota_of(node, "alice", "c")
        assert quota is not None
        assert quota.limit == number
        assert (quota_of(node, "alice", "other") is quota) == ("client-id" not in entity)
        assert (quota_of(node, "bob", "c") is quota) == ("user" not in entity)
        alter(node, entity, None)
    assert quota_of(node, "alice", "c") is None


def test_least_recently_used_rate_is_evicted_at_the_limit(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_quotas, "RATES_MAX", 2)
    alter(node, {"client-id": None}, 1)
    busy, silent = quota_of(node, "u", "busy"), quota_of(node, "u", "silent")
    for name in ("busy", "third"):
        quota_of(node, "u", name)
    assert quota_of(node, "u", "busy") is busy
    assert quota_of(node, "u", "silent") is not silent


@pytest.mark.parametrize(
    # A component is (entity type, match type, name); match type 0 is exact, 1 the default entity, and 2 any. `expected` has the
    # positions in PRECEDENCE, from 1, or is None for an invalid filter.
    ("components", "strict", "expected"),
    [
        ([], False, range(1, 9)),
        ([("user", 0, "alice")], False, [1, 2, 3]),
        ([("user", 0, "alice")], True, [3]),
        ([("user", 1, None), ("client-id", 2, None)], True, [4, 5]),
        ([("user", 0, None)], False, None),
        ([("user", 2, None), ("ip", 2, None)], False, None),
    ],
)
def test_describe_client_quotas_applies_its_filter(
    node: Node, components: list[tuple[str, int, str | None]], strict: bool, expected: list[int] | None
) -> None:
    for number, entity in enumerate(PRECEDENCE, 1):
        alter(node, entity, number)
    assert alter(node, {"user": "nobody"}, 99, validate_only=True) == "NONE"
    wanted = [ComponentData(entity_type=kind, match_type=how, match=name) for kind, how, name in components]
    response = node.ask(DescribeClientQuotasRequest(components=wanted, strict=strict))
    assert codes([response]) == ["NONE" if expected else "INVALID_REQUEST"]
    assert sorted(entry.values[0].value for entry in response.entries or ()) == list(expected or ())


def test_unsupported_quota_is_stored_with_a_warning(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    assert alter(node, {"user": "alice"}, float("nan"), "request_percentage") == "INVALID_REQUEST"
    assert alter(node, {"user": "alice"}, 50.5, "request_percentage") == "NONE"
    assert node.services.metadata.image.quotas == {(("user", "alice"),): {"request_percentage": 50.5}}
    assert caplog.text.count("other quotas are stored for Apache Kafka") == 1


def test_throttled_producer_is_answered_at_once_and_then_muted(node: Node) -> None:
    alter(node, {"user": "alice"}, 1000)
    alice, request = User(node), produce_request("t", batch(bytes(15_000)), acks=1)
    size = len(frame(request, 12)) - 4
    alice.feed(frame(request, 12) * 2)
    # At 1000 bytes per second, the 10-second window allows 10,000 bytes, and each further byte costs 1 ms.
    assert alice.answer(request, 12).throttle_time_ms == size - 10_000
    node.pass_time(size - 10_001)
    assert (node.partition("t").log.log_end_offset, alice.transport.reading) == (1, False)
    assert User(node, "bob").ask(request, 12).throttle_time_ms == 0
    node.pass_time(1)
    assert node.partition("t").log.log_end_offset == 3
    assert node.services.throttled_ms[PRODUCER_BYTE_RATE] == size - 10_000 + alice.answer(request, 12).throttle_time_ms


@pytest.mark.ci
@pytest.mark.parametrize("acks", [0, 1])
def test_a_producer_that_ignores_its_throttle_time_gets_its_rate(node: Node, acks: int) -> None:
    alter(node, {"user": None}, 10_000)
    alice, data = User(node), frame(produce_request("t", batch(bytes(2000)), acks=acks), 12)
    alice.feed(data * 400)
    node.pass_time(60_000)
    # The bytes that were appended, in seconds' worth of the quota.
    assert 55 < node.partition("t").log.log_end_offset * len(data) / 10_000 < 75


@pytest.mark.parametrize(("size", "count"), [(200, 230), (14_000, 5)], ids=["small batches", "batches larger than the window"])
def test_a_consumer_gets_every_record_at_its_rate(node: Node, size: int, count: int) -> None:
    for _ in range(count):
        node.produce("t", bytes(size))
    alter(node, {"client-id": "c"}, 1000, CONSUMER_BYTE_RATE)
    alice, began_ms, offset, session_id, epoch = User(node), node.clock.now_ms, 0, 0, 0
    while offset < count:
        response = alice.ask(fetch("t", offset=offset, session_id=session_id, session_epoch=epoch, max_bytes=3000), 12)
        assert codes([response]) == ["NONE"]
        assert response.responses or response.throttle_time_ms
        session_id, epoch = response.session_id, epoch + 1
        offset += sum(len(topic.partitions[0].records) // len(batch(bytes(size))) for topic in response.responses)
    at_its_rate_ms = count * len(batch(bytes(size)))
    assert 0.75 < (node.clock.now_ms - began_ms) / at_its_rate_ms < 1.4


def test_a_throttled_full_fetch_opens_no_session_and_a_follower_has_no_quota(node: Node) -> None:
    node.produce("t", bytes(9000))
    alter(node, {"user": None}, 1000, CONSUMER_BYTE_RATE)
    assert User(node).ask(fetch("t"), 12).throttle_time_ms == 0
    response = User(node).ask(fetch("t", session_epoch=0), 12)
    assert (response.throttle_time_ms > 0, response.session_id, response.responses, len(node.services.fetch_sessions)) == (
        True,
        0,
        [],
        0,
    )
    alter(node, {"user": None}, 1, CONSUMER_BYTE_RATE)
    assert User(node).ask(fetch("t", replica_id=2), 12).throttle_time_ms == 0


def test_a_muted_client_may_not_keep_memory_that_others_wait_for(node: Node) -> None:
    alter(node, {"user": None}, 1000)
    alice, data = User(node), frame(produce_request("t", batch(bytes(200_000)), acks=1), 12)
    alice.feed(data * 2)
    assert node.broker.acceptor.budget.used_bytes > 0
    assert alice.connection.is_slow(node.clock.now_ms)
    alice.go()
    assert node.broker.acceptor.budget.used_bytes == 0
