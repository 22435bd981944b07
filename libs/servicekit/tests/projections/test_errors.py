"""Tests that each way in which a real Valkey refuses a write at `maxmemory` becomes StoreFull, and what other errors become."""

import pytest
from redis.connection import Connection
from redis.exceptions import DataError, ExecAbortError
from servicekit.consuming.positions import DependencyDown, Step, StoreBroken, StoreFull
from servicekit.projections import Change, ProjectionStore
from servicekit.projections.errors import guarded
from servicekit.projections.store import connect
from waiting import wait_until

PARTITION = ("events", 0)
EXEC = b"*1\r\n$4\r\nEXEC\r\n"


@pytest.fixture
def client(own_valkey):
    with connect(own_valkey.url) as client:
        yield client


def configure_before_exec(monkeypatch, client, name, value) -> None:
    """Change a setting of Valkey after it has queued a transaction's commands, and before it gets the EXEC."""
    send = Connection.send_packed_command

    def send_in_two_parts(connection, command, *arguments, **keywords):
        request = b"".join(command)
        if request.endswith(EXEC):
            send(connection, [request.removesuffix(EXEC)], *arguments, **keywords)
            wait_until(lambda: any(int(other["multi"]) > 0 for other in client.client_list()), "the commands to be queued")
            client.config_set(name, value)
            request = EXEC
        send(connection, [request], *arguments, **keywords)

    monkeypatch.setattr(Connection, "send_packed_command", send_in_two_parts)


@pytest.mark.parametrize(("setting", "expected"), [(("maxmemory", 1), StoreFull), (("min-replicas-to-write", 1), DependencyDown)])
def test_transaction_that_is_refused_only_at_exec(client, monkeypatch, setting, expected) -> None:
    store = ProjectionStore(client, "shop")
    store.begin([PARTITION])
    configure_before_exec(monkeypatch, client, *setting)
    with pytest.raises(DependencyDown) as raised:
        store.apply(Step(*PARTITION, 0, 1), "article", "7", lambda _: Change({"title": "a"}), 1)
    assert type(raised.value) is expected
    assert isinstance(raised.value.__cause__, ExecAbortError)
    assert store.positions([PARTITION]) == {PARTITION: 0}


@pytest.mark.parametrize(
    "write",
    [
        pytest.param(lambda client: client.set("a", 1), id="command"),
        pytest.param(lambda client: client.pipeline(transaction=False).set("a", 1).execute(), id="pipeline"),
        pytest.param(lambda client: client.pipeline(transaction=True).set("a", 1).execute(), id="transaction"),
        pytest.param(lambda client: client.eval("redis.call('SET', 'a', 1)", 0), id="script"),
        pytest.param(lambda client: client.eval("#!lua\nredis.call('SET', 'a', 1)", 0), id="script with a shebang"),
        pytest.param(lambda client: client.eval("return redis.pcall('SET', 'a', 1)", 0), id="script with pcall"),
    ],
)
def test_write_to_a_full_valkey(client, write) -> None:
    client.config_set("maxmemory", 1)
    with pytest.raises(StoreFull), guarded():
        write(client)


def test_data_that_quotes_the_refusal_is_not_taken_for_it(client) -> None:
    client.set("text", 1)
    with pytest.raises(StoreBroken, match="because of: OOM"), guarded():
        client.pipeline(transaction=True).hset("text", "a", "because of: OOM command not allowed").execute()


def test_value_that_cannot_be_sent_is_the_fault_of_its_event(client) -> None:
    store = ProjectionStore(client, "shop")
    store.begin([PARTITION])
    with pytest.raises(DataError):
        store.apply(Step(*PARTITION, 0, 1), "article", "7", lambda _: Change({"title": "a"}, {"newest": True}), 1)
    assert store.positions([PARTITION]) == {PARTITION: 0}


def test_expired_rebuild_lock_is_temporary(client) -> None:
    with pytest.raises(DependencyDown), ProjectionStore(client, "shop").rebuild_lock(60) as lock:  # noqa: PT012
        client.delete("shop:rebuild")
        lock.reacquire()
