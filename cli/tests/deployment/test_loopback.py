"""Tests that the commands' HTTP requests to the board ignore the proxy variables of the shell."""

import threading
from http.server import BaseHTTPRequestHandler

import pytest
from board_cli.deployment.loopback import probe
from local_http import LocalHTTPServer


class Handler(BaseHTTPRequestHandler):
    """Responds to every GET with 204."""

    def do_GET(self) -> None:
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.mark.ci
@pytest.mark.parametrize("name", ["http_proxy", "HTTP_PROXY", "all_proxy"])
def test_proxy_variables_are_ignored(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setenv(name, "http://127.0.0.1:1")  # nothing listens there
    with LocalHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        assert probe(f"http://127.0.0.1:{server.server_port}/", 5.0).status_code == 204
        server.shutdown()
        thread.join()
