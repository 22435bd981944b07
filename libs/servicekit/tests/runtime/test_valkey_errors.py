"""Tests which errors of a real Valkey count as an outage, and that servicekit handles no other error as one."""

import logging
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from peers.valkey import ValkeyServer
from redis import Redis, RedisError
from servicekit.outbox import changes, task_messages, waking, watermarks
from servicekit.rest import revocations, service_key
from servicekit.runtime.valkey_errors import is_outage
from servicekit.tasks import jobs
from waiting import wait_until

WRITES = {
    "command": lambda client: client.incr("a"),
    "script": lambda client: client.eval("redis.call('INCR', 'a')", 0),
    "script with a shebang": lambda client: client.eval("#!lua\nredis.call('INCR', 'a')", 0),
    "pipeline": lambda client: client.pipeline(transaction=False).incr("a").execute(),
    "transaction": lambda client: client.pipeline(transaction=True).incr("a").execute(),
}


@pytest.fixture
def client(own_valkey: ValkeyServer, settings) -> Iterator[Redis]:
    settings.VALKEY_URL = own_valkey.url
    with own_valkey.client() as client:
        yield client


def error_of(call, *arguments) -> RedisError:
    with pytest.raises(RedisError) as raised:
        call(*arguments)
    return raised.value


def outages(client: Redis) -> dict[str, bool]:
    """Return for each way to write whether its error counts as an outage."""
    return {way: is_outage(error_of(write, client)) for way, write in WRITES.items()}


@pytest.mark.parametrize(
    "fault",
    [
        "CONFIG SET maxmemory 1",
        "CONFIG SET min-replicas-to-write 1",
        "REPLICAOF 127.0.0.1 {own_port}",
        "CONFIG SET replica-serve-stale-data no; REPLICAOF 127.0.0.1 {own_port}",
    ],
)
def test_a_server_that_takes_no_writes_is_an_outage(client: Redis, own_valkey: ValkeyServer, fault: str) -> None:
    with own_valkey.client() as other:
        transaction = other.connection_pool.get_connection()
        for command in ("MULTI", "INCR a"):
            transaction.send_command(command)
            transaction.read_response()
        for command in fault.format(own_port=own_valkey.port).split("; "):
            client.execute_command(*command.split())
        transaction.send_command("EXEC")
        assert is_outage(error_of(transaction.read_response))
    assert outages(client) == dict.fromkeys(WRITES, True)


@pytest.mark.ci
def test_a_server_that_cannot_save_is_an_outage(client: Redis) -> None:
    client.config_set("save", "3600 1")
    Path(client.config_get("dir")["dir"], "dump.rdb").mkdir()
    client.bgsave()
    wait_until(lambda: client.info("persistence")["rdb_last_bgsave_status"] == "err", "the failure")
    assert outages(client) == dict.fromkeys(WRITES, True)


def test_a_server_that_is_stuck_in_a_script_is_an_outage(client: Redis, own_valkey: ValkeyServer) -> None:
    def is_busy() -> bool:
        try:
            return not client.ping()
        except RedisError as error:
            return "BUSY" in str(error)

    client.config_set("busy-reply-threshold", 1)
    with own_valkey.client() as other:
        other.connection_pool.get_connection().send_command("EVAL", "while true do end", 0)
        wait_until(is_busy, "the script")
        assert outages(client) == dict.fromkeys(WRITES, True)


def test_a_refused_login_and_a_dead_server_are_outages(client: Redis, own_valkey: ValkeyServer) -> None:
    client.config_set("requirepass", "new")
    with own_valkey.client() as other:
        assert is_outage(error_of(other.ping))
    own_valkey.kill()
    assert is_outage(error_of(client.ping))


@pytest.mark.parametrize("fault", ["RPUSH a 1", "SET a text", "ACL SETUSER default -incr -incrby"])
def test_a_wrong_type_or_value_or_a_forbidden_command_is_no_outage(client: Redis, fault: str) -> None:
    client.execute_command(*fault.split())
    assert outages(client) == dict.fromkeys(WRITES, False)


def test_a_mistake_of_the_caller_is_no_outage(client: Redis) -> None:
    client.set("a", 1)
    quotes_an_outage = client.pipeline().hset("a", "b", "x) of pipeline caused error: BUSY now")
    errors = [error_of(client.eval, "no Lua", 0), error_of(client.set, "a", None), error_of(quotes_an_outage.execute)]
    assert not any(is_outage(error) or task_messages._is_outage(error) for error in errors)


def logged_errors(caplog: pytest.LogCaptureFixture) -> list[str]:
    """Return the first word of each logged exception, and check that nothing else was logged."""
    assert all(record.levelno == logging.ERROR for record in caplog.records)
    return [str(record.exc_info[1]).split()[0] for record in caplog.records]


@pytest.fixture
def shared_client(client: Redis, monkeypatch: pytest.MonkeyPatch) -> Redis:
    """The modules use this client, and a circuit breaker that has opened stays open."""
    for module in (changes, watermarks, revocations):
        monkeypatch.setattr(module, "_client", lambda *_: client)
    monkeypatch.setattr(waking, "valkey_client", lambda *_: client)
    monkeypatch.setattr(service_key, "client_for", lambda *_, **__: client)
    monkeypatch.setattr(service_key, "CACHED_SECONDS", 3600)
    for module in (changes, watermarks, waking):
        monkeypatch.setattr(module, "QUIET_SECONDS", 3600)
    return client


def test_a_refused_note_is_logged_and_does_not_hold_back_the_next(shared_client: Redis, caplog) -> None:
    shared_client.rpush("a", "")
    notes = changes.Changes()
    assert notes.send("GET", "a") is None
    assert (notes.is_quiet("7"), logged_errors(caplog)) == (True, ["WRONGTYPE"])


def test_a_broken_watermark_is_logged_and_does_not_hide_another(shared_client: Redis, caplog) -> None:
    shared_client.rpush("article:outbox-watermark", "")
    marks = watermarks.Watermarks()
    assert not marks.is_recent("article", 3600)
    marks.store("comment", time.time())
    assert (marks.is_recent("comment", 3600), logged_errors(caplog)) == (True, ["WRONGTYPE"])


def test_a_forbidden_channel_is_logged_and_does_not_hold_back_other_wake_ups(shared_client: Redis, caplog) -> None:
    shared_client.execute_command("ACL SETUSER default resetchannels &allowed")
    waker = waking._Waker()
    assert (waker.wake("forbidden"), waker.wake("allowed")) == (False, True)
    listener = waking.WakeupListener("forbidden")
    wait_until(lambda: not listener.wait(0.05) and len(caplog.records) > 1, "the refusal of the subscription")
    assert len(logged_errors(caplog)) == 2


def test_a_broken_list_of_revocations_is_logged(shared_client: Redis, caplog) -> None:
    shared_client.rpush("board_web:revoked-tokens", "")
    known = revocations.Revocations()
    known.refresh()
    assert (known.is_in_doubt, logged_errors(caplog)) == (True, ["WRONGTYPE"])


def test_a_broken_service_key_is_logged_and_read_again_at_once(shared_client: Redis, own_valkey: ValkeyServer, caplog) -> None:
    shared_client.rpush("servicekit:service-key", "")
    stored = service_key._Stored(own_valkey.url)
    stored.read()
    shared_client.set("servicekit:service-key", "secret")
    assert (stored.read(), logged_errors(caplog)) == ("secret", ["WRONGTYPE"])


def test_a_broken_lease_is_logged_and_the_job_is_sent(client: Redis, settings, caplog) -> None:
    client.rpush(f"{settings.SERVICE}:scheduler:compare", "")
    assert (jobs._hold_lease("compare", "me", 60), logged_errors(caplog)) == (True, ["WRONGTYPE"])
