"""Tests the API gateway in a real uvicorn, in front of a stub that records requests and has faults on demand.

tests/e2e/test_http_clients.py tests it in front of the real services.
"""

import http.client
import json
import socket
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import uvicorn
import uvloop
from board_web.gateway.routing import forwarding, routes, upstream
from board_web.shared.clients import http as pages_client
from servicekit.serving.asgi import Receive, Scope, Send, refuse
from servicekit.telemetry import middleware as telemetry
from waiting import wait_until

HOST = "127.0.0.1"
DJANGO = 418  # The status of the application behind the gateway.
MIB = 1 << 20
# The stub closes the connection after each of these.
RAW_RESPONSES = {
    "chunks": b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\nX-Other: 1\r\n\r\n",
    "no-length": b"HTTP/1.0 200 OK\r\n\r\n{}",
    "interim": b"HTTP/1.1 103 Early Hints\r\nX-Other: 1\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}",
    "twice": b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}HTTP/1.1 404 \r\nX-Other: 1\r\nContent-Length: 1\r\n\r\nx",
    "cut-chunks": b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n",
    "no-http": b"-ERR unknown command\r\n",
}


@dataclass
class Received:
    target: str
    headers: dict[str, str]
    body: bytes
    port: int


class Stub(ThreadingHTTPServer):
    """Records requests. The query chooses a fault, which lasts until `released` is set."""

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__((HOST, 0), Handler)
        self.received: list[Received] = []
        self.response_headers: dict[str, str] = {}
        self.released = threading.Event()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Stub
    stray_bytes = b""

    def respond(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        headers = {name.lower(): value for name, value in self.headers.items()}
        self.server.received.append(Received(self.path, headers, body, self.client_address[1]))
        self.wfile.write(self.stray_bytes)
        if status := self.path.partition("?late-body=")[2]:
            # The body comes at the worst moment, when the connection's next request has been sent.
            self.wfile.write(f"HTTP/1.1 {status} \r\nContent-Length: 2\r\n\r\n".encode())
            self.stray_bytes = b"{}"
            return
        fault = self.path.partition("?fault=")[2]
        if fault:
            self.close_connection = True
            with suppress(ConnectionError):
                self.fail(fault)
            return
        self.send_response(200)
        for name, value in (self.server.response_headers | {"Content-Length": "2"}).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(b"{}")

    def fail(self, fault: str) -> None:
        self.wfile.write(RAW_RESPONSES.get(fault, b""))
        if fault in ("cut", "trickle"):
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\n{")
        if fault == "hang":
            self.server.released.wait()
        while fault == "trickle" and not self.server.released.wait(0.02):
            self.wfile.write(b" ")

    do_GET = do_HEAD = do_OPTIONS = do_POST = respond


@dataclass
class Reply:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def problem(self) -> tuple[int, str]:
        assert self.headers["Content-Type"] == "application/problem+json"
        return self.status, json.loads(self.body)["code"]


@dataclass
class Address:
    port: int

    def ask(self, method: str, target: str, body: Any = None, headers: dict[str, str] | None = None) -> Reply:
        """Send the target as it is spelled."""
        with closing(http.client.HTTPConnection(HOST, self.port, timeout=30)) as connection:
            connection.request(method, target, body, headers or {})
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())


async def django(scope: Scope, receive: Receive, send: Send) -> None:
    await refuse(send, DJANGO, "a page")


@pytest.fixture
def stub() -> Iterator[Stub]:
    with Stub() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.released.set()
        server.shutdown()


@pytest.fixture
def address(stub: Stub, monkeypatch: pytest.MonkeyPatch) -> Iterator[Address]:
    url = f"http://{HOST}:{stub.server_port}"
    services = {name: replace(service, url=url) for name, service in routes.services().items()}
    services["tags"] = routes.Service("tags", url, ("/tags/v1/tags/{name}",))
    monkeypatch.setattr(routes, "services", lambda: services)
    gateway = forwarding.Gateway(django)
    config = uvicorn.Config(gateway, lifespan="off", ws="none", log_config=None, proxy_headers=False)
    server = uvicorn.Server(config)

    async def serve(listener: socket.socket) -> None:
        with closing(gateway):
            await server.serve([listener])

    with socket.create_server((HOST, 0)) as listener:
        thread = threading.Thread(target=uvloop.run, args=(serve(listener),))
        thread.start()
        yield Address(listener.getsockname()[1])
        stub.released.set()
        server.should_exit = True
        thread.join()


def test_the_service_gets_the_path_that_was_matched(address: Address, stub: Stub) -> None:
    targets = {
        "/read-view/v1/articles/7?a=1&a=%26+": "/v1/articles/7?a=1&a=%26+",
        "/v1/%61rticles%2f7": "/v1/articles/7",
        "/v1/search?q=100%&by=%EA%B0%80": "/v1/search?q=100%25&by=%EA%B0%80",
        "/tags/v1/tags/%EA%B0%80%3F%252F%0D%0A": "/v1/tags/%EA%B0%80%3F%252F%0D%0A",
    }
    assert {address.ask("GET", target).body for target in targets} == {b"{}"}
    assert [request.target for request in stub.received] == list(targets.values())


def test_a_service_that_is_off_is_not_asked(address: Address, stub: Stub, settings: Any) -> None:
    settings.SERVICES_OFF = ("search", "notification")
    for path in ("/v1/search?q=word", "/v1/notifications", "/search/v1/openapi"):
        assert address.ask("GET", path).problem == (403, "service_off")
    assert stub.received == []
    assert address.ask("GET", "/v1/articles").status == 200


def test_no_spelling_reaches_an_internal_route(address: Address, stub: Stub) -> None:
    for path in (
        "/v1/outbox",
        "//v1/outbox",
        "/v1/articles/%73tates",
        "/v1/articles/1/../states",
        "/v1/articles/1/..%2f..%2foutbox",
        "/v1/articles/1/%252e%252e/states",
        "/v1/articles/1\\..\\states",
        "/v1/articles;/states",
        "/v1/articles%3f/states",
        "/v1/articles%0a",
        "/v1/articles/%D9%A1",
        "/v1/outbox?/v1/articles",
        "/article/readyz",
        "/v1/tokens",
    ):
        assert address.ask("GET", path).status == DJANGO, path
    for path in ("/article/v1/outbox", "/read-view/v1/articles/../replays", "/tags/v1/tags/%2e%2e", "/tags/v1/tags/a%2fb"):
        assert address.ask("GET", path).problem == (404, "not_found"), path
    assert stub.received == []


def test_an_unpublished_path_names_the_file_that_would_publish_it(address: Address) -> None:
    title = json.loads(address.ask("GET", "/read-view/v1/tags").body)["title"]
    assert "routes in services/read-view/pyproject.toml" in title


def test_the_service_gets_the_token_and_no_other_credential(address: Address, stub: Stub) -> None:
    passed = {"authorization": "Bearer t", "idempotency-key": "k", "prefer": "handling=strict", "x-correlation-id": "c"}
    dropped = ("Cookie", "X-Service-Key", "X_Service_Key", "X-Forwarded-For", "X-Forwarded-Host", "Proxy-Authorization", "X-Hop")
    address.ask("POST", "/v1/articles", iter([b"in ", b"chunks"]), passed | dict.fromkeys(dropped, "x") | {"Connection": "X-Hop"})
    (request,) = stub.received
    assert request.body == b"in chunks"
    assert request.headers.items() >= (passed | {"x-forwarded-for": HOST}).items()
    assert not {"x", "chunked", "X-Hop"} & set(request.headers.values())


def test_the_client_gets_public_urls_and_no_cookie(address: Address, stub: Stub) -> None:
    stub.response_headers = {
        "Location": f"http://{HOST}:{address.port}/v1/articles/7?a=1",
        "Content-Location": "https://example.org/v1/articles/7",
        "Set-Cookie": "session=x",
        "Content-Encoding": "gzip",  # The gateway must not try to decode the body.
    }
    reply = address.ask("GET", "/read-view/v1/articles")
    assert reply.body == b"{}"
    assert reply.headers["Location"] == "/read-view/v1/articles/7?a=1"
    assert reply.headers["Content-Location"] == "https://example.org/v1/articles/7"
    assert "Set-Cookie" not in reply.headers
    assert len(reply.headers.get_all("Date", [])) == 1


def test_all_methods_share_a_connection_and_are_counted(address: Address, stub: Stub, monkeypatch: pytest.MonkeyPatch) -> None:
    counted = []
    monkeypatch.setattr(telemetry, "count_request", lambda *labels: counted.append(labels))
    methods = ("GET", "OPTIONS", "POST", "HEAD")
    assert {address.ask(method, "/v1/articles").headers["Content-Length"] for method in methods} == {"2"}
    assert len({request.port for request in stub.received}) == 1
    assert counted == [(method, 200, "gateway:article") for method in methods]


@pytest.mark.parametrize(("method", "status", "length"), [("HEAD", 200, "2"), ("GET", 204, None), ("GET", 304, None)])
def test_a_forbidden_body_does_not_spoil_the_next_request(address: Address, method: str, status: int, length: str | None) -> None:
    reply = address.ask(method, f"/v1/articles?late-body={status}")
    assert address.ask("POST", "/v1/articles").status == 200
    assert (reply.status, reply.headers["Content-Length"]) == (status, length)


@pytest.mark.parametrize("status", [204, 304])
def test_a_forbidden_body_does_not_spoil_the_next_request_of_a_page(stub: Stub, status: int) -> None:
    url = f"http://{HOST}:{stub.server_port}/v1/articles"
    assert pages_client.ask("POST", f"{url}?late-body={status}").body is None
    assert pages_client.ask("POST", url).body == {}


def test_bodies_are_bounded(address: Address, stub: Stub, monkeypatch: pytest.MonkeyPatch) -> None:
    assert address.ask("POST", "/v1/articles", bytes(MIB)).status == 200
    for body in (bytes(MIB + 1), bytes(10 * MIB), iter([bytes(MIB), b"x"])):
        assert address.ask("POST", "/v1/articles", body).problem == (413, "too_large")
    assert address.ask("POST", "/v1/articles", headers={"Content-Length": "3000000"}).problem == (413, "too_large")
    monkeypatch.setattr(forwarding, "BODY_SECONDS", 0.05)
    assert address.ask("POST", "/v1/articles", headers={"Content-Length": "3"}).problem == (408, "too_slow")
    assert len(stub.received) == 1
    monkeypatch.setattr(upstream, "RESPONSE_BYTES_MAX", 1)
    assert address.ask("GET", "/v1/articles").problem == (502, "unavailable")


def test_django_refuses_a_wrong_host_and_plain_http(address: Address, settings: Any) -> None:
    assert address.ask("GET", "/v1/articles", headers={"Host": "other.example"}).status == DJANGO
    settings.SECURE_SSL_REDIRECT = True
    assert address.ask("GET", "/v1/articles").status == DJANGO


def test_each_framing_of_a_response_is_read(address: Address) -> None:
    for framing in ("chunks", "no-length", "interim", "twice"):
        reply = address.ask("GET", f"/v1/articles?fault={framing}")
        assert (reply.status, reply.body, reply.headers["X-Other"]) == (200, b"{}", None), framing


def test_a_get_is_repeated_once(address: Address, stub: Stub) -> None:
    assert address.ask("GET", "/v1/articles?fault=close").problem == (502, "unavailable")
    assert len(stub.received) == 2


def test_a_header_with_a_line_break_is_not_sent(stub: Stub) -> None:
    service = upstream.Upstream(f"http://{HOST}:{stub.server_port}")
    with pytest.raises(ValueError, match="line break"):
        uvloop.run(service.send(upstream.Request("GET", "/", {"prefer": "two\nlines"}, b"")))


@pytest.mark.parametrize("fault", ["close", "cut", "cut-chunks", "no-http"])
def test_a_broken_response_is_a_problem_and_a_post_is_not_repeated(address: Address, stub: Stub, fault: str) -> None:
    reply = address.ask("POST", f"/v1/articles?fault={fault}")
    assert reply.problem == (502, "unavailable")
    assert "Retry-After" not in reply.headers
    assert len(stub.received) == 1
    assert address.ask("POST", "/v1/articles").status == 200


@pytest.mark.parametrize("fault", ["hang", "trickle"])
def test_a_slow_service_meets_the_deadline(address: Address, monkeypatch: pytest.MonkeyPatch, fault: str) -> None:
    monkeypatch.setattr(upstream, "DEADLINE_SECONDS", 0.2)
    reply = address.ask("GET", f"/v1/articles?fault={fault}")
    assert reply.problem == (504, "unavailable")
    assert "Retry-After" in reply.headers


@pytest.mark.parametrize("limit", ["upstream.QUEUE_SECONDS", "forwarding.PENDING_MAX", "forwarding.ALL_PENDING_MAX"])
def test_a_hung_service_holds_up_only_itself(address: Address, stub: Stub, monkeypatch: pytest.MonkeyPatch, limit: str) -> None:
    monkeypatch.setattr(upstream, "QUEUE_SECONDS", 60)
    monkeypatch.setattr(f"board_web.gateway.routing.{limit}", 0)
    with ThreadPoolExecutor(upstream.CONNECTIONS) as clients:
        hung = [clients.submit(address.ask, "POST", "/v1/articles?fault=hang") for _ in range(upstream.CONNECTIONS)]
        wait_until(lambda: len(stub.received) == upstream.CONNECTIONS, "all connections to hang")
        assert address.ask("GET", "/v1/articles").problem == (503, "unavailable")
        assert address.ask("GET", "/v1/comments").status == 200
        assert address.ask("GET", "/").status == DJANGO
        assert not any(request.done() for request in hung)
        stub.released.set()
    assert address.ask("GET", "/v1/articles").status == 200


@pytest.mark.parametrize(
    ("entry", "manifest"), [("", "board_services/{}/service.toml"), ("services/web/src", "services/{}/pyproject.toml")]
)
def test_only_a_deployed_service_with_routes_is_published(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, entry: str, manifest: str
) -> None:
    tables = {"my-tags": 'routes = ["/my-tags/v1/tags/{id}"]', "older": "port = 9", "absent": 'routes = ["/v1/absent"]'}
    for name, table in tables.items():
        path = tmp_path / manifest.format(name)
        path.parent.mkdir(parents=True)
        path.write_text(f"[tool.board]\n{table}\n")
    monkeypatch.setenv("MY_TAGS_URL", "http://my-tags:8000")
    monkeypatch.setenv("OLDER_URL", "http://older:8000")
    with monkeypatch.context() as patch:
        patch.setattr(sys, "path", [str(tmp_path / entry)])
        (service,) = routes.services.__wrapped__().values()
    assert service.url == "http://my-tags:8000"
    assert service.public_path("/v1/tags/{tag_id}") == "/my-tags/v1/tags/{tag_id}"
    assert service.public_path("/v1/replays") is None
