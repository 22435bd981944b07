"""Tests of `RealNetwork` for behaviour that only real sockets have: IPv6, name resolution and connect timeouts.

`RealNetwork` is the broker's interface to asyncio sockets. `listen(host, port, protocol_factory)` binds, and the listener's
`accept()` starts serving. `connect(host, port, protocol_factory, on_failure)` calls `on_resolved` once the name is resolved.
`look_up` returns a host's addresses, or the error.
"""

import asyncio
import errno
import socket
import sys
import threading
from contextlib import closing
from typing import Any

import pytest
from tinykraft.network import real
from tinykraft.network.real import RealNetwork, look_up
from tinykraft.node.runtime import new_loop

# How many DNS lookups hang at once: more than the threads of libuv's pool.
HANGING = 20


def test_empty_host_listens_on_all_interfaces() -> None:
    loop = new_loop()
    listener = RealNetwork(loop).listen("", 0, asyncio.BufferedProtocol)
    with socket.create_connection(("127.0.0.1", listener.port), 30):
        pass
    listener.close()
    loop.close()


@pytest.mark.skipif(not socket.has_ipv6, reason="this machine has no IPv6")
def test_a_host_with_colons_is_ipv6() -> None:
    loop = new_loop()
    try:
        listener = RealNetwork(loop).listen("::1", 0, asyncio.BufferedProtocol)
    except OSError as error:
        pytest.skip(f"no IPv6 on the loopback: {error}")
    assert (listener.host, listener.port > 0) == ("::1", True)
    listener.close()
    loop.close()


def test_a_listener_may_be_closed_before_and_after_it_accepts() -> None:
    loop = new_loop()
    network = RealNetwork(loop)
    early = network.listen("127.0.0.1", 0, asyncio.BufferedProtocol)
    early.accept()
    early.close()
    late = network.listen("127.0.0.1", 0, asyncio.BufferedProtocol)
    late.accept()
    loop.run_until_complete(asyncio.sleep(0.05))
    late.close()
    late.close()
    for listener in (early, late):
        with socket.socket() as probe:
            assert probe.connect_ex(("127.0.0.1", listener.port)) != 0
    loop.close()


def test_a_name_server_that_hangs_holds_up_no_other_name(monkeypatch: pytest.MonkeyPatch) -> None:
    """More lookups hang than a thread pool has threads, and the event loop must keep running."""
    release = threading.Event()
    system = socket.getaddrinfo

    def getaddrinfo(host: str, *args: Any, **options: Any) -> Any:
        if host.endswith(".hangs"):
            release.wait()
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        return system("127.0.0.1", *args, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    loop = new_loop()
    network = RealNetwork(loop)
    listener = network.listen("127.0.0.1", 0, asyncio.BufferedProtocol)
    failures: list[OSError] = []
    resolved: list[str] = []

    async def run() -> None:
        made, failed = asyncio.Event(), asyncio.Event()

        class Client(asyncio.BufferedProtocol):
            def connection_made(self, transport: asyncio.BaseTransport) -> None:
                transport.close()
                made.set()

        def fail(error: OSError) -> None:
            failures.append(error)
            if len(failures) == HANGING:
                failed.set()

        for number in range(HANGING):
            network.connect(f"b{number}.hangs", 1, Client, fail, on_resolved=lambda: resolved.append("hangs"))
        network.connect("quick", listener.port, Client, fail, on_resolved=lambda: resolved.append("quick"))
        await asyncio.wait_for(made.wait(), 30)
        assert (failures, resolved) == ([], ["quick"])
        release.set()
        await asyncio.wait_for(failed.wait(), 30)

    loop.run_until_complete(run())
    assert {error.errno for error in failures} == {socket.EAI_AGAIN}
    listener.close()
    loop.close()


@pytest.mark.skipif(sys.platform == "darwin", reason="macOS does not refuse a connection to 127.0.0.2, but lets it time out")
def test_all_addresses_of_a_name_are_tried(monkeypatch: pytest.MonkeyPatch) -> None:
    # Only the second address has a listener.
    found = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, 0)) for address in ("127.0.0.2", "127.0.0.1")]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *args, **options: found)
    loop = new_loop()
    network = RealNetwork(loop)
    listener = network.listen("127.0.0.1", 0, asyncio.BufferedProtocol)
    outcome: asyncio.Future[Any] = loop.create_future()

    class Client(asyncio.BufferedProtocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            transport.close()
            if not outcome.done():
                outcome.set_result(transport.get_extra_info("peername")[0])

    network.connect("both", listener.port, Client, outcome.set_result)
    assert loop.run_until_complete(asyncio.wait_for(outcome, 30)) == "127.0.0.1"
    listener.close()
    outcome = loop.create_future()
    network.connect("both", listener.port, Client, outcome.set_result)
    assert isinstance(loop.run_until_complete(asyncio.wait_for(outcome, 30)), ConnectionRefusedError)
    loop.close()


def test_lookup_puts_ipv4_addresses_first(monkeypatch: pytest.MonkeyPatch) -> None:
    """The system resolver prefers IPv6 even where a firewall drops it, which would delay every connection."""
    found = [("2001:db8::1", 0, 0, 0), ("10.0.0.2", 0), ("fe80::1", 0, 0, 3), ("10.0.0.1", 0)]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *args, **options: [(0, 0, 0, "", address) for address in found])
    assert look_up("both") == ("10.0.0.2", "10.0.0.1", "2001:db8::1", "fe80::1%3")


class SilentLoop(asyncio.SelectorEventLoop):
    """An event loop whose connection attempts never complete."""

    def __init__(self) -> None:
        super().__init__()
        self.asked: list[str] = []
        self.given_up: list[str] = []

    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        self.asked.append(host)
        try:
            await asyncio.Event().wait()
        finally:
            self.given_up.append(host)


def test_connection_attempt_times_out_for_each_address(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(real, "CONNECT_SECONDS", 0.01)
    monkeypatch.setattr(real, "look_up", lambda host: ("10.0.0.1", "10.0.0.2"))
    loop = SilentLoop()
    outcome: asyncio.Future[OSError] = loop.create_future()
    RealNetwork(loop).connect("silent", 9092, asyncio.BufferedProtocol, outcome.set_result)
    assert loop.run_until_complete(asyncio.wait_for(outcome, 30)).errno == errno.ETIMEDOUT
    assert loop.asked == loop.given_up == ["10.0.0.1", "10.0.0.2"]
    loop.close()


def test_exception_in_the_failure_callback_is_not_swallowed() -> None:
    loop = new_loop()
    heard: asyncio.Future[Any] = loop.create_future()
    loop.set_exception_handler(lambda _, context: heard.set_result(context["exception"]))
    listener = RealNetwork(loop).listen("127.0.0.1", 0, asyncio.BufferedProtocol)
    listener.close()

    def fail(error: OSError) -> None:
        raise RuntimeError("a defect")

    RealNetwork(loop).connect("127.0.0.1", listener.port, asyncio.BufferedProtocol, fail)
    assert str(loop.run_until_complete(asyncio.wait_for(heard, 30))) == "a defect"
    loop.close()


@pytest.mark.parametrize("host", ["x" * 70, "a..b"])
def test_invalid_host_name_returns_an_os_error(host: str) -> None:
    error = look_up(host)
    assert isinstance(error, OSError)


def test_a_port_in_use_is_noticed_where_bind_allows_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft_wire.client.port_check.BIND_DETECTS_OVERLAP", False)
    monkeypatch.setattr("tinykraft.network.real.NEEDS_PORT_CHECK", True)
    with socket.create_server(("127.0.0.1", 0)) as other, closing(new_loop()) as loop:
        # As on Windows and macOS, `bind` succeeds beside the other server.
        bind = socket.socket.bind
        monkeypatch.setattr(socket.socket, "bind", lambda sock, address: bind(sock, (address[0], 0)))
        with pytest.raises(OSError, match=r"cannot listen on .*: Address already in use"):
            RealNetwork(loop).listen("127.0.0.1", other.getsockname()[1], asyncio.BufferedProtocol)
