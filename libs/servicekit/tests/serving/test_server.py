"""Tests that a service's HTTP server shuts down gracefully, sheds load when requests wait too long, and sends no stray body.

`assert_drains` sends SIGTERM, and checks that the server still answers on a keep-alive connection, asks the client to close it,
and exits.
"""

import re
import socket
import sys
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from unittest.mock import ANY

import pytest
import requests
from draining import assert_drains
from service_suite import ServiceProcess
from servicekit.serving.server import WEB_THREADS

pytestmark = pytest.mark.ci
MANAGE = Path(__file__).parents[1] / "sample_service/manage.py"
# A service without the middleware that sets Content-Length, with each kind of response that the server sends in its own way.
RESPONSES_SERVICE = """
import itertools, os, sys, threading
sys.path.insert(0, os.environ["SAMPLE_PATH"])
from django import http, urls
from sample_service import settings
from servicekit.runtime.command_line import main

def broken(request):
    return http.HttpResponse(headers={"Keep-Alive": "a header that WSGI forbids"})

def hanging():
    yield b"begun"
    threading.Event().wait()

urlpatterns = [
    urls.path("hanging", lambda request: http.StreamingHttpResponse(hanging())),
    urls.path("livez", lambda request: http.HttpResponse(b"alive", headers={"Content-Length": 5})),
    urls.path("file", lambda request: http.FileResponse(open(__file__, "rb"))),
    urls.path("endless", lambda request: http.StreamingHttpResponse(itertools.repeat(b"more"))),
    urls.path("status/<int:status>", lambda request, status: http.HttpResponse(b"body", status=status)),
    urls.path("echo", lambda request: http.HttpResponse(request.headers.get("X-Forwarded-For") or request.read())),
    urls.path("broken", broken),
]
settings.ROOT_URLCONF, settings.MIDDLEWARE = "__main__", []
main("sample_service.settings")
"""


@pytest.mark.full
def test_open_connections_are_served_after_sigterm(tmp_path: Path) -> None:
    with ServiceProcess(MANAGE, "web", tmp_path / "log", BOARD_DRAIN_SECONDS="300") as web:
        assert_drains(web)


@pytest.mark.full
def test_a_request_that_has_waited_too_long_gets_503(tmp_path: Path) -> None:
    # With a limit of -1 s in this manage.py, every request has waited too long, and every connection is too old.
    (manage := tmp_path / "manage.py").write_text(
        f"import sys\nsys.path.insert(0, {str(MANAGE.parents[1])!r})\n"
        "from servicekit.serving import server\nfrom servicekit.runtime.command_line import main\n"
        "server.QUEUE_SECONDS = server.KEEP_ALIVE_SECONDS = -1\nmain('sample_service.settings')\n"
    )
    with ServiceProcess(manage, "web", tmp_path / "log") as web:
        answer = requests.post(f"{web.url}/v1/things", timeout=30)
    assert (answer.status_code, answer.headers["Retry-After"], answer.json()["code"]) == (503, "1", "unavailable")
    assert (answer.headers["Connection"], answer.headers["Cache-Control"]) == ("close", "private, no-cache")


@pytest.mark.full
def test_only_surplus_connections_are_refused_and_a_stop_breaks_an_unfinished_request(tmp_path: Path) -> None:
    limits = "from servicekit.serving import server\nserver.WEB_CONNECTIONS_MAX, server.STOP_TIMEOUT_SECONDS = 5, 1\n"
    (manage := tmp_path / "manage.py").write_text(RESPONSES_SERVICE.replace("urlpatterns =", f"{limits}urlpatterns ="))

    def status_on(connection: HTTPConnection) -> int:
        connection.request("GET", "/status/200")
        with connection.getresponse() as response:
            response.read()
            assert response.headers["Cache-Control"] == "private, no-cache"
            return response.status

    with ExitStack() as stack:
        with ServiceProcess(manage, "web", tmp_path / "log", SAMPLE_PATH=str(MANAGE.parents[1])) as web:
            clients = [stack.enter_context(closing(HTTPConnection("127.0.0.1", web.port, timeout=30))) for _ in range(6)]
            assert [status_on(client) for client in clients][-1] == 503
            assert status_on(clients[0]) == 200
            unfinished = clients[0].sock
            unfinished.sendall(b"POST /echo HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
            assert b" 100 " in unfinished.recv(1000)
        assert unfinished.recv(1000) == b""


@pytest.mark.full
@pytest.mark.parametrize(
    "processes", [1, pytest.param(2, marks=pytest.mark.skipif(sys.platform != "linux", reason="needs Linux"))]
)
def test_a_request_that_hangs_does_not_keep_a_stopped_server_alive(tmp_path: Path, processes: int) -> None:
    limit = "from servicekit.serving import server\nserver.STOP_TIMEOUT_SECONDS = 1\n"
    (manage := tmp_path / "manage.py").write_text(RESPONSES_SERVICE.replace("urlpatterns =", f"{limit}urlpatterns ="))
    environment = {"SAMPLE_PATH": str(MANAGE.parents[1]), "BOARD_SERVER_PROCESSES": f"sample-service={processes}"}
    with ExitStack() as streams, ServiceProcess(manage, "web", tmp_path / "log", **environment) as web:
        for _ in range(WEB_THREADS):
            stream = streams.enter_context(requests.get(f"{web.url}/hanging", stream=True, timeout=30))
            assert stream.raw.read(5) == b"begun"
        assert web.stop() == 0


@pytest.mark.full
def test_head_204_and_304_get_no_body(tmp_path: Path) -> None:
    (manage := tmp_path / "manage.py").write_text(RESPONSES_SERVICE)
    expected = {
        "HEAD /livez HTTP/1.1": ("200", ["5"]),
        "HEAD /livez HTTP/1.0": ("200", ["5"]),
        "HEAD /file HTTP/1.1": ("200", [str(len(RESPONSES_SERVICE))]),
        "HEAD /endless HTTP/1.1": ("200", []),
        "GET /status/204 HTTP/1.1": ("204", []),
        "GET /status/304 HTTP/1.1": ("304", []),
        # These responses come from the server, and not from Django.
        "HEAD /broken HTTP/1.1": ("500", ANY),
        "HEAD /livez HTTP/1.1\r\nContent-Length: 1000000000": ("413", ANY),
        f"HEAD /livez HTTP/1.1\r\nAccept: {'x' * 2000}": ("431", ANY),
    }
    with ServiceProcess(manage, "web", tmp_path / "log", SAMPLE_PATH=str(MANAGE.parents[1])) as web:
        for start, (status, lengths) in expected.items():
            with socket.create_connection(("127.0.0.1", web.port), timeout=30) as connection:
                connection.sendall(f"{start}\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
                head, _, body = connection.makefile("rb").read(10_000).decode().partition("\r\n\r\n")
            assert (head.split()[1], re.findall(r"(?i)Content-Length: (\d+)", head), body) == (status, lengths, ""), start


@pytest.mark.full
def test_large_bodies_and_streams_pass_and_a_client_that_leaves_frees_its_thread(tmp_path: Path) -> None:
    (manage := tmp_path / "manage.py").write_text(RESPONSES_SERVICE)
    with ServiceProcess(manage, "web", tmp_path / "log", SAMPLE_PATH=str(MANAGE.parents[1])) as web:
        for _ in range(WEB_THREADS + 1):
            with requests.get(f"{web.url}/endless", stream=True, timeout=30) as stream:
                assert stream.raw.read(8) == b"moremore"
        assert requests.get(f"{web.url}/file", timeout=30).text == RESPONSES_SERVICE
        chunks = [bytes(1 << 20), b"end"]
        answer = requests.post(f"{web.url}/echo", iter(chunks), headers={"X-Forwarded-For": "forged"}, timeout=30)
        assert answer.content == b"".join(chunks)
        assert "Date" in answer.headers
    assert "Traceback" not in web.log_text()
