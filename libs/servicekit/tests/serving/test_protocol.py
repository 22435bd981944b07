"""Tests of `BoundedHeadProtocol` without sockets: its limits and timers, and generated requests that h11 parses too.

A `Client` is the protocol's transport. It delivers exactly the given packets, and its clock moves only in `wait`. The application
echoes a request, except that /early is answered at once, /hold never, and /stream without a length.
"""

import asyncio
import os
import random
import re
from collections import deque
from collections.abc import Iterator
from contextlib import closing, suppress

import h11
import pytest
import uvicorn
from servicekit.serving.asgi import Receive, Scope, Send, response_start
from servicekit.serving.protocol import HEAD_BYTES_MAX, HEAD_SECONDS, BoundedHeadProtocol
from uvicorn.server import ServerState

IDLE_SECONDS, SEND_SECONDS = 5, 120
CHUNKED = b"Transfer-Encoding: chunked\r\n"
Parsed = tuple[bytes, bytes, list[tuple[bytes, bytes]], bytes]  # The method, the path, the headers and the body.


def head(start: bytes = b"GET /", headers: bytes = b"", version: bytes = b"1.1") -> bytes:
    return b"%s HTTP/%s\r\nHost: localhost\r\n%s\r\n" % (start, version, headers)


class Client(asyncio.Transport):
    def __init__(self) -> None:
        super().__init__({"sockname": ("127.0.0.1", 1), "peername": ("127.0.0.1", 2)})
        self.now, self.loop = 0.0, asyncio.SelectorEventLoop()
        self.loop.time = lambda: self.now
        self.packets: deque[bytes] = deque()
        self.accepted: list[Parsed] = []
        self.received, self.unread_bytes = b"", 0
        self.is_paused = self.wants_close = self.is_closed = False
        config = uvicorn.Config(self.serve, interface="asgi3", ws="none", log_config=None, timeout_keep_alive=IDLE_SECONDS)
        self.protocol = BoundedHeadProtocol(config, ServerState(), {}, self.loop)
        self.protocol.connection_made(self)

    async def serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["path"] == "/stream":
            await send(response_start(200, [], None))
            await send({"type": "http.response.body", "body": b"event", "more_body": True})
        body, has_more = b"", scope["path"] != "/early"
        while has_more or scope["path"] in ("/stream", "/hold"):
            message = await receive()
            if message["type"] == "http.disconnect":
                return
            body, has_more = body + message["body"], message["more_body"]
        headers = [(name, value.strip()) for name, value in scope["headers"]]
        self.accepted.append((scope["method"].encode(), scope["raw_path"], headers, body))
        await send(response_start(200, [], len(body)))
        await send({"type": "http.response.body", "body": body})

    def send(self, data: bytes, packet_bytes: int = 1 << 18) -> None:
        self.packets.extend(data[start : start + packet_bytes] for start in range(0, len(data), packet_bytes))
        self.wait(0)

    def wait(self, seconds: float) -> None:
        """Move the clock, and run until nothing more can happen. An empty packet closes the sending side."""
        self.now += seconds
        while True:
            while self.is_reading() and self.packets:
                if packet := self.packets.popleft():
                    self.protocol.data_received(packet)
                elif not self.protocol.eof_received():
                    self.close()
            self.loop.stop()
            self.loop.run_forever()
            if not (self.loop._ready or (self.is_reading() and self.packets)):
                return

    @property
    def statuses(self) -> list[int]:
        return [int(status) for status in re.findall(rb"HTTP/1.1 (\d+) ", self.received)]

    def leave(self) -> None:
        with closing(self.loop):
            self.abort()
            self.wait(0)
            assert not self.protocol.tasks
            assert all(timer.cancelled() for timer in self.loop._scheduled)

    def write(self, data: bytes) -> None:
        self.received += data

    def get_write_buffer_size(self) -> int:
        return self.unread_bytes

    def pause_reading(self) -> None:
        self.is_paused = True

    def resume_reading(self) -> None:
        self.is_paused = False

    def is_reading(self) -> bool:
        return not (self.is_paused or self.wants_close)

    def is_closing(self) -> bool:
        return self.wants_close

    def close(self) -> None:
        self.wants_close = True
        if not self.unread_bytes:
            self.abort()

    def abort(self) -> None:
        if not self.is_closed:
            self.wants_close = self.is_closed = True
            self.loop.call_soon(self.protocol.connection_lost, None)


@pytest.fixture
def client() -> Iterator[Client]:
    made = Client()
    yield made
    made.leave()


def test_a_trailer_is_no_header(client: Client) -> None:
    client.send(head(b"POST /", CHUNKED) + b"1\r\na\r\n0\r\nAuthorization: Bearer token\r\n\r\n")
    assert client.accepted == [(b"POST", b"/", [(b"host", b"localhost"), (b"transfer-encoding", b"chunked")], b"a")]


ENDLESS = {
    "empty lines": (b"", b"\r\n", 431),
    "target": (b"GET /", b"a", 431),
    "header": (b"GET / HTTP/1.1\r\nCookie: ", b"a", 431),
    "trailers": (head(b"POST /", CHUNKED) + b"0\r\n", b"x-a: bb\r\n", 431),
    "one trailer": (head(b"POST /", CHUNKED) + b"0\r\nx-a: ", b"b", 431),
    "chunk size": (head(b"POST /", CHUNKED), b"0", 431),
    "one extension": (head(b"POST /", CHUNKED) + b"1;a=", b"b", 431),
    "extensions": (head(b"POST /", CHUNKED), b"1;a=%s\r\nx\r\n" % (b"b" * 500), 431),
    "late body": (head(b"POST /early", b"Content-Length: 999999999\r\n"), b"x", 200),
    "body of a stream": (head(b"GET /stream", b"Content-Length: 999999999\r\n"), b"x", 200),
}


@pytest.mark.parametrize(("start", "repeated", "status"), ENDLESS.values(), ids=ENDLESS)
def test_bytes_that_no_application_counts_are_limited(client: Client, start: bytes, repeated: bytes, status: int) -> None:
    client.send(start)
    client.send(repeated * (80_000 // len(repeated)))
    assert (client.statuses, client.is_closed) == ([status], True)


@pytest.mark.parametrize(("excess", "status"), [(0, 200), (1, 431)])
def test_a_complete_head_in_one_packet_is_limited(client: Client, excess: int, status: int) -> None:
    padding = b"a" * (HEAD_BYTES_MAX - len(head(headers=b"X: \r\n")) + excess)
    client.send(head(headers=b"X: %s\r\n" % padding))
    assert client.statuses == [status]
    assert b"cache-control: private, no-cache" in client.received


def test_a_body_may_have_many_small_chunks(client: Client) -> None:
    client.send(head(b"POST /", CHUNKED) + b"1\r\nx\r\n" * 20_000 + b"0\r\n\r\n")
    assert client.received.endswith(b"\n" + b"x" * 20_000)


WRONG = {
    "no host": (b"GET / HTTP/1.1\r\n\r\n", 400),
    "two hosts": (head(headers=b"Host: other\r\n"), 400),
    "gzip": (head(b"POST /", b"Transfer-Encoding: gzip, chunked\r\n") + b"0\r\n\r\n", 400),
    "chunks in HTTP/1.0": (head(b"POST /", CHUNKED, b"1.0") + b"0\r\n\r\n", 400),
    "two framings": (head(b"POST /", CHUNKED + b"Content-Length: 5\r\n") + b"0\r\n\r\n", 400),
    "version": (head(version=b"2.0"), 400),
    "chunk": (head(b"POST /", CHUNKED) + b"z\r\n", 400),
    "many headers": (head(headers=b"a:\r\n" * 200), 431),
}


@pytest.mark.parametrize(("wrong", "status"), WRONG.values(), ids=WRONG)
def test_a_wrong_request_is_refused_after_the_earlier_responses(client: Client, wrong: bytes, status: int) -> None:
    client.send(head() * 2 + wrong + head())
    assert (client.statuses, len(client.accepted), client.is_closed) == ([200, 200, status], 2, True)


@pytest.mark.parametrize("late", [b"x", b"xx", b"xx\r\n"])
def test_a_late_body_leaves_the_idle_timer_running(client: Client, late: bytes) -> None:
    client.send(head(b"HEAD /early", b"Content-Length: 2\r\n"))
    client.wait(IDLE_SECONDS - 1)
    client.send(late)
    assert not client.is_closed
    client.wait(1)
    assert client.is_closed


def test_a_pipeline_is_read_only_as_fast_as_it_is_answered(client: Client) -> None:
    client.send(head() * 200 + head(b"GET /hold") + head() * 10_000, packet_bytes=10_000)
    client.wait(10 * HEAD_SECONDS)
    assert (client.statuses, client.is_closed) == ([200] * 200, False)
    assert len(client.protocol.pipeline) < 100
    assert sum(map(len, client.packets)) > 9_500 * len(head())


@pytest.mark.parametrize("sent", [head(), head(headers=b"Connection: close\r\n"), head(b"GET /stream")])
def test_a_client_is_disconnected_once_it_stops_reading(client: Client, sent: bytes) -> None:
    client.unread_bytes = 1000
    client.send(sent)
    if b"/stream" in sent:
        client.protocol.pause_writing()
    for _ in range(3):
        client.unread_bytes -= 1
        client.wait(SEND_SECONDS)
    assert not client.is_closed
    client.wait(SEND_SECONDS)
    assert client.is_closed


@pytest.mark.parametrize(("body", "statuses"), [(b"ab", [200]), (b"a", [])])
def test_only_a_complete_request_is_answered_after_a_half_close(client: Client, body: bytes, statuses: list[int]) -> None:
    client.packets += [head(b"POST /", b"Content-Length: 2\r\n") + body, b""]
    client.wait(0)
    assert (client.statuses, client.is_closed) == (statuses, True)


@pytest.mark.parametrize(("version", "body"), [(b"1.1", b"5\r\nevent\r\n"), (b"1.0", b"event")])
def test_a_stream_has_chunks_only_in_http_1_1_and_lasts_until_its_client_leaves(
    client: Client, version: bytes, body: bytes
) -> None:
    client.send(head(b"GET /stream", version=version))
    for _ in range(3):
        client.wait(SEND_SECONDS)
    assert (client.received.partition(b"\r\n\r\n")[2], client.is_closed) == (body, False)
    assert (b"chunked" in client.received) == (version == b"1.1")
    client.packets.append(b"")
    client.wait(0)
    assert not client.protocol.tasks


OPTIONAL_HEADERS = [
    b"Cookie: a=1\r\ncookie:b=2 \r\n",
    b"X-Empty:\r\n",
    b"X-Long: %s\r\n" % (b"a" * 3000),
    b"Connection: Upgrade\r\nUpgrade: h2c\r\n",
    b"Expect: 100-continue\r\n",
]
# Each replacement makes a request invalid for both parsers.
FAULTS = [
    (b"Host: localhost\r\n", b""),
    (b"Host:", b"Host: other\r\nHost:"),
    (b"Host:", b"Host :"),
    (b"localhost", b"local\0host"),
    (b": chunked", b": gzip, chunked"),
    (CHUNKED, CHUNKED * 2),
    (b"Length: ", b"Length: -"),
    (b"Length: ", b"Length: 99999\r\nContent-Length: "),
    (b"\r\n0\r\n", b"\r\nz\r\n"),
]


def generate_request(draw: random.Random) -> bytes:
    start = b"%s /%d" % (draw.choice([b"GET", b"HEAD", b"POST", b"PUT"]), draw.randrange(1000))
    headers = b"".join(draw.sample(OPTIONAL_HEADERS, draw.randrange(4)))
    pieces = draw.choices([b"a", b"0\r\n\r\n", head(), b"x" * 5000], k=draw.randrange(4))
    if draw.random() < 0.5:
        chunks = [b"%x%s\r\n%s\r\n" % (len(piece), draw.choice([b"", b";a=b"]), piece) for piece in pieces]
        trailers = draw.choice([b"", b"Authorization: x\r\nHost: y\r\n", b"Connection: upgrade\r\nUpgrade: h2c\r\n"])
        request = head(start, headers + CHUNKED) + b"".join(chunks) + b"0\r\n%s\r\n" % trailers
    else:
        body = b"".join(pieces)
        request = head(start, headers + (b"Content-Length: %d\r\n" % len(body) if body else b"")) + body
    return request.replace(*draw.choice(FAULTS), 1) if draw.random() < 0.2 else request


def accepted_by_h11(stream: bytes) -> list[Parsed]:
    """Return the complete requests before the first invalid one."""
    accepted = []
    with suppress(h11.RemoteProtocolError):
        while stream:
            parser, body = h11.Connection(h11.SERVER), b""
            parser.receive_data(stream)
            request = parser.next_event()
            while isinstance(event := parser.next_event(), h11.Data):
                body += event.data
            if not isinstance(event, h11.EndOfMessage):
                break
            headers = [header for header in request.headers if header[0] != b"upgrade"]
            accepted.append((request.method, request.target, headers, body))
            stream, _ = parser.trailing_data
    return accepted


@pytest.mark.parametrize("connections", [200, pytest.param(10_000, marks=pytest.mark.soak)])
def test_generated_requests_are_accepted_as_by_h11_however_they_are_split_and_delayed(connections: int) -> None:
    for number in range(connections):
        seed = f"{os.environ.get('BOARD_SEED', '0')}/{number}"
        draw, client = random.Random(seed), Client()
        stream = b"".join(generate_request(draw) for _ in range(draw.randint(1, 5)))
        is_cut = draw.random() < 0.2
        if is_cut:
            stream = stream[: draw.randrange(15, len(stream))]
        splits = sorted(draw.sample(range(1, len(stream)), draw.randrange(12)))
        for start, end in zip([0, *splits], [*splits, len(stream)], strict=True):
            client.packets.append(stream[start:end])
            if draw.random() < 0.5:
                client.wait(draw.random() / 3)  # All delays together stay below the idle timeout.
        if is_cut or draw.random() < 0.3:
            client.packets.append(b"")
        client.wait(0)
        client.wait(HEAD_SECONDS)
        was_closed = client.is_closed
        client.leave()
        assert client.accepted == accepted_by_h11(stream), seed
        assert (client.statuses.count(200), was_closed) == (len(client.accepted), True), seed
