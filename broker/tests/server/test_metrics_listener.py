"""Tests the broker's HTTP endpoint for Prometheus on a simulated network: responses, caching, errors and connection limits.

An `End` is the client's end of a connection: `received` has its bytes, and `ended` says whether it is closed. The page is cached
for `TEXT_MS`, and a connection may last `CONNECTION_MS`.
"""

import random
from collections.abc import Iterator

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.network.simulated import SimulatedNetwork, Wires
from tinykraft.server.metrics_listener import (
    CONNECTION_MS,
    CONNECTIONS_MAX,
    REQUEST_BYTES_MAX,
    TEXT_MS,
    MetricsListener,
)

from .end import End

PORT = 9404
GET = b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"


class World:
    """A metrics listener and its clients. The page is "made N", where N counts its renderings, plus `size` bytes of padding."""

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        wires = Wires(self.clock, random.Random(1))
        self.made = 0
        self.size = 0
        self.is_broken = False
        self.listener = MetricsListener(SimulatedNetwork(wires, "broker"), self.clock, "broker", PORT, self._text)
        self.listener.accept()
        self.machine = SimulatedNetwork(wires, "prometheus")

    def _text(self) -> str:
        if self.is_broken:
            raise RuntimeError("a defect")
        self.made += 1
        return f"made {self.made}\n" + "x" * self.size

    def connect(self) -> End:
        client = End()
        self.machine.connect("broker", PORT, lambda: client, self._failed)
        while not hasattr(client, "transport"):
            assert self.clock.step()
        return client

    def _failed(self, error: OSError) -> None:
        raise error

    def pass_time(self, milliseconds: int) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def ask(self, *pieces: bytes) -> str:
        """Send a request in these pieces on a new connection.

        Return the whole response, after which the connection must be closed.
        """
        client = self.connect()
        for piece in pieces:
            client.transport.write(piece)
            self.pass_time(100)
        assert client.ended
        return client.received.decode()


@pytest.fixture
def world() -> Iterator[World]:
    made = World()
    yield made
    made.listener.close()


def test_get_metrics_returns_the_page(world: World) -> None:
    head, _, body = world.ask(GET).partition("\r\n\r\n")
    assert head.splitlines() == [
        "HTTP/1.1 200 OK",
        "Content-Type: text/plain; version=0.0.4; charset=utf-8",
        f"Content-Length: {len(body)}",
        "Connection: close",
    ]
    assert body == "made 1\n"
    assert world.listener.url == f"http://broker:{PORT}/metrics"


def test_request_in_pieces_and_with_a_query_is_served(world: World) -> None:
    assert world.ask(b"GET /metr", b"ics?name[]=x HTTP/1.0\r", b"\n\r", b"\n").endswith("\r\n\r\nmade 1\n")


def test_page_is_cached_briefly(world: World) -> None:
    assert [world.ask(GET)[-2] for _ in range(3)] == ["1", "1", "1"]  # the digit in "made N"
    world.pass_time(TEXT_MS)
    assert world.ask(GET)[-2] == "2"


@pytest.mark.parametrize(
    ("request_line", "status", "body"),
    [
        (b"GET / HTTP/1.1", "404 Not Found", "the metrics are at /metrics"),
        (b"POST /metrics HTTP/1.1", "405 Method Not Allowed", "only GET is allowed"),
        (b"GET /metrics", "400 Bad Request", "this is no HTTP/1 request"),
        (b"PRI * HTTP/2.0", "400 Bad Request", "this is no HTTP/1 request"),
        (b"\x16\x03\x01\x00\xff\xfe", "400 Bad Request", "this is no HTTP/1 request"),  # the start of a TLS handshake
        (b"", "400 Bad Request", "this is no HTTP/1 request"),
    ],
)
def test_other_requests_are_refused(world: World, request_line: bytes, status: str, body: str) -> None:
    response = world.ask(request_line + b"\r\n\r\n")
    assert response.startswith(f"HTTP/1.1 {status}\r\n")
    assert response.endswith(f"\r\n\r\n{body}\n")
    assert world.made == 0


def test_oversized_request_is_rejected(world: World) -> None:
    start = b"GET /metrics HTTP/1.1\r\nX: "
    response = world.ask(start, b"x" * (REQUEST_BYTES_MAX - len(start)))
    assert response.startswith("HTTP/1.1 431 ")
    assert f"more than {REQUEST_BYTES_MAX} bytes" in response


def test_rendering_bug_returns_500_for_that_request_only(world: World, caplog: pytest.LogCaptureFixture) -> None:
    world.is_broken = True
    assert world.ask(GET).startswith("HTTP/1.1 500 ")
    assert "a defect" in caplog.text
    world.is_broken = False
    assert world.ask(GET).endswith("made 1\n")


def test_silent_client_is_disconnected(world: World) -> None:
    client = world.connect()
    world.pass_time(CONNECTION_MS - 100)
    assert not client.ended
    world.pass_time(200)
    assert client.ended


def test_client_that_does_not_read_is_disconnected(world: World) -> None:
    world.size = 10_000_000
    client = world.connect()
    client.transport.pause_reading()
    client.transport.write(GET)
    world.pass_time(CONNECTION_MS + 100)
    client.transport.resume_reading()
    world.pass_time(1000)
    assert client.ended
    assert 0 < len(client.received) < world.size


def test_one_connection_too_many_closes_the_oldest(world: World) -> None:
    clients = [world.connect() for _ in range(CONNECTIONS_MAX + 2)]
    world.pass_time(100)
    assert [client.ended for client in clients] == [True, True] + [False] * CONNECTIONS_MAX
    assert world.ask(GET).endswith("made 1\n")


def test_closing_ends_its_connections(world: World) -> None:
    client = world.connect()
    world.listener.close()
    world.pass_time(100)
    assert client.ended


@pytest.mark.parametrize(
    ("host", "status"),
    [
        ("127.0.0.1:9404", 200),
        ("192.0.2.7", 200),
        ("[::ffff:192.0.2.7]:9404", 200),
        ("broker-1:9404", 200),
        ("Listed.example:9404", 200),
        ("other.example:9404", 400),
        ("127.0.0.1.other.example", 400),
    ],
)
def test_with_a_list_of_hosts_other_domain_names_are_refused(host: str, status: int) -> None:
    world, request = World(), f"GET /metrics HTTP/1.1\r\nHost: {host}\r\nAccept: */*\r\n\r\n".encode()
    assert world.ask(request).startswith("HTTP/1.1 200")
    world.listener.hosts = ["listed.example"]
    assert world.ask(request).startswith(f"HTTP/1.1 {status}")
