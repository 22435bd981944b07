"""Tests of the web service as a real process under uvicorn: static files, limits, proxy settings, and graceful shutdown.

`ServiceProcess(manage, command, log, **env)` runs a management command while it is used as a context manager. `database` is a
test database of the given engine, and `services` an in-memory fake of the backend services. /live is the stream of server-sent
events that updates open pages, and the console is the set of pages that show the Kafka cluster.
"""

import os
import re
import socket
import subprocess
import sys
import time
from email.utils import parsedate_to_datetime
from pathlib import Path

import pytest
import requests
from board_services import BoardServices
from board_web.base.request_threads import REQUESTS_MAX
from django.core.management import call_command
from draining import assert_drains
from peers.valkey import valkey
from service_suite import Database, ServiceProcess

pytestmark = pytest.mark.full
MANAGE = Path(__file__).resolve().parents[2] / "manage.py"


@pytest.fixture
def web(database: Database, services: BoardServices, tmp_path: Path) -> ServiceProcess:
    return ServiceProcess(MANAGE, "web", tmp_path / "web.log", PYTHONWARNINGS="error")


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_open_connections_are_served_after_sigterm(database: Database, tmp_path: Path) -> None:
    with ServiceProcess(MANAGE, "web", tmp_path / "log", BOARD_DRAIN_SECONDS="300") as web:
        assert_drains(web)  # Sends SIGTERM, and expects a response on an open keep-alive connection.
    assert "Traceback" not in web.log_text()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_process_serves_compressed_pages_and_immutable_static_files(web: ServiceProcess, services: BoardServices) -> None:
    services.article(title="글")
    with web:
        assert web.ready().json() == {"status": "ok", "problems": {}}
        home = requests.get(f"{web.url}/", timeout=30)
        assert home.ok and "글" in home.text and home.headers["Content-Encoding"] == "gzip"
        files = re.findall(r'(?:href|src)="(/static/[^"]+)"', home.text)
        assert len(files) == 3
        for path in files:
            answer = requests.get(f"{web.url}{path}", timeout=30)
            assert answer.ok and "immutable" in answer.headers["Cache-Control"]
            without_hash = re.sub(r"\.[0-9a-f]{12}\.", ".", path)
            assert "max-age=0" in requests.get(f"{web.url}{without_hash}", timeout=30).headers["Cache-Control"]
        assert requests.get(f"{web.url}/static/../settings.py", timeout=30).status_code == 404
    assert "Traceback" not in web.log_text()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_the_date_header_is_current_after_an_idle_time(web: ServiceProcess) -> None:
    with web:
        time.sleep(2)
        asked_at = int(time.time())
        [date] = requests.get(f"{web.url}/livez", timeout=30).raw.headers.getlist("Date")
        assert asked_at <= parsedate_to_datetime(date).timestamp() <= time.time()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_process_starts_without_the_socket_option_that_macos_lacks(database: Database, tmp_path: Path) -> None:
    code = "import socket; vars(socket).pop('TCP_USER_TIMEOUT', None); print('like macOS', flush=True)"
    (tmp_path / "sitecustomize.py").write_text(code)
    variables = {"PYTHONPATH": str(tmp_path), "BOARD_SERVER_PROCESSES": "web=1"}  # macOS has one process.
    with ServiceProcess(MANAGE, "web", tmp_path / "log", **variables) as web:
        assert requests.get(f"{web.url}/livez", timeout=30).ok
    assert "like macOS" in web.log_text()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_body_size_is_limited_and_slow_bodies_block_nobody(web: ServiceProcess) -> None:
    with web:
        assert requests.post(f"{web.url}/v1/accounts", data=b"x" * (2 << 20), timeout=30).status_code == 413
        slow = [socket.create_connection(("127.0.0.1", web.port), timeout=30) for _ in range(40)]
        for connection in slow:
            connection.sendall(b"POST /login HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nname=")
        assert requests.get(f"{web.url}/login", timeout=30).ok
        for connection in slow:
            connection.close()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_port_in_use_gives_a_clear_error(web: ServiceProcess) -> None:
    with web, pytest.raises(Exception, match="cannot listen on"):
        call_command("web", "--port", str(web.port))


@pytest.mark.full
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_behind_a_proxy_http_is_redirected_and_cookies_are_secure(
    database: Database, services: BoardServices, tmp_path: Path
) -> None:
    with ServiceProcess(MANAGE, "web", tmp_path / "web.log", BOARD_PROXY="127.0.0.1") as web:
        plain = requests.get(f"{web.url}/login", timeout=30, allow_redirects=False)
        assert (plain.status_code, plain.headers["Location"]) == (301, f"{web.url}/login".replace("http", "https"))
        site = requests.get(f"{web.url}/v1/site", timeout=30, allow_redirects=False)  # Nightly backups depend on it.
        assert site.status_code == 200 and "is_club" in site.json()
        proxied = requests.get(f"{web.url}/login", timeout=30, headers={"X-Forwarded-Proto": "https"})
        assert proxied.ok and "Strict-Transport-Security" in proxied.headers and "Secure" in proxied.headers["Set-Cookie"]


@pytest.mark.parametrize("proxy", ["", "10.0.0.2"])
def test_django_deployment_check_has_no_warnings(proxy: str) -> None:
    command = [sys.executable, str(MANAGE), "check", "--deploy", "--fail-level", "WARNING"]
    done = subprocess.run(command, env={**os.environ, "BOARD_PROXY": proxy}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.ci
@pytest.mark.parametrize(
    ("variables", "is_public"),
    [
        ({}, False),
        ({"BOARD_COMPOSE_ADDRESS": "127.0.0.1"}, True),
        ({"BOARD_COMPOSE_ADDRESS": "0.0.0.0"}, False),
        ({"BOARD_COMPOSE_ADDRESS": "127.0.0.1", "BOARD_CONSOLE": "staff"}, False),
        ({"BOARD_COMPOSE_ADDRESS": "127.0.0.1", "BOARD_PROXY": "10.0.0.2"}, False),
        ({"BOARD_COMPOSE_ADDRESS": "192.168.0.5", "BOARD_CONSOLE": "everybody"}, True),
    ],
)
def test_console_is_public_only_on_loopback_or_when_configured(variables: dict[str, str], is_public: bool) -> None:
    command = [sys.executable, "-c", "from board_web import settings; print(settings.CONSOLE_IS_PUBLIC)"]
    environment = {**os.environ, "BOARD_CONSOLE": "", **variables}
    assert subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout.strip() == str(is_public)


def test_invalid_proxy_setting_is_rejected() -> None:
    command = [sys.executable, str(MANAGE), "check"]
    done = subprocess.run(command, env={**os.environ, "BOARD_PROXY": "nginx"}, capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "BOARD_PROXY='nginx' is not allowed" in done.stderr


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_open_live_streams_block_neither_requests_nor_shutdown(
    database: Database, services: BoardServices, tmp_path: Path
) -> None:
    with valkey(tmp_path) as server, ServiceProcess(MANAGE, "web", tmp_path / "web.log", VALKEY_URL=server.url) as web:
        assert requests.get(f"{web.url}/live?age=soon", timeout=30).status_code == 400
        assert requests.post(f"{web.url}/live", timeout=30).status_code in (403, 404)
        # More open streams than the server handles ordinary requests at once.
        pages = [requests.get(f"{web.url}/live?age=0", stream=True, timeout=30) for _ in range(REQUESTS_MAX + 1)]
        assert {page.headers["Content-Type"] for page in pages} == {"text/event-stream"}
        lines = pages[-1].iter_lines()
        assert next(lines).startswith(b'data: {"brokers":')
        assert requests.get(f"{web.url}/login", timeout=30).ok
    # The streams had to stay open during the shutdown. Close them now, or a ResourceWarning would fail some later test.
    for page in pages:
        page.close()
    assert "graceful shutdown exceeded" not in web.log_text() and "Traceback" not in web.log_text()


def test_the_server_loads_no_file_watcher() -> None:
    program = "import sys, board_web.server.process; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, MANAGE, "shell", "--no-imports", "--command", program], text=True).split()
    assert "uvicorn" in modules
    assert "watchfiles" not in modules
