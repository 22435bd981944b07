"""Tests where a service's command runs: a purge's steps in the worker if that accepts them, and all else in a new process."""

import sys
import threading
from http.server import BaseHTTPRequestHandler

import pytest
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.services import SERVICES
from board_cli.upkeep.republishing import follow
from local_http import LocalHTTPServer


class Worker(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.server.requests.append((self.path, self.headers["Authorization"]))
        self.send_response(self.server.status)
        self.end_headers()
        self.wfile.write(self.server.output)

    def log_message(self, *_) -> None:
        pass


@pytest.fixture
def worker(tmp_path, monkeypatch):
    """A fake worker. `worker.run(*arguments)` follows a command, which in a new process would report `in_process`."""
    with LocalHTTPServer(("127.0.0.1", 0), Worker) as server:
        layout = Layout(tmp_path)
        layout.control_token_file.parent.mkdir()
        layout.control_token_file.write_text("secret")
        monkeypatch.setattr(Layout, "health_port", lambda *_: server.server_address[1])
        monkeypatch.setattr(Layout, "manage", lambda *_: (sys.executable, "-S", "-c", """print('{"in_process": true}')"""))
        server.requests, server.status, server.output = [], 200, b'{"done": 1, "total": 2}\n{"remains": []}\n{"error": ""}\n'
        server.run = lambda *arguments: follow(layout, SERVICES["article"], arguments)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def test_only_the_steps_of_a_purge_run_in_the_worker(worker) -> None:
    assert worker.run("purge", "after", "--began", "T+00:00") == worker.run("republish", "--routine") == {"remains": []}
    assert worker.run("republish", "--json") == {"in_process": True}
    assert worker.requests == [
        ("/commands/purge?argument=after&argument=--began&argument=T%2B00%3A00", "Bearer secret"),
        ("/commands/republish?argument=--routine", "Bearer secret"),
    ]


def test_a_step_that_the_worker_refuses_runs_in_a_new_process(worker) -> None:
    worker.status = 404
    assert worker.run("purge", "after") == {"in_process": True}


@pytest.mark.parametrize(
    ("output", "message"),
    [
        (b'{"error": "the disk is full"}\n', "article: the disk is full"),
        (b'{"remains": []}\n', "article: the worker has stopped"),
        (b'{"done": 1, "tot', "article: the worker has stopped"),
    ],
)
def test_a_step_that_fails_or_is_cut_off_is_an_error(worker, output, message) -> None:
    worker.output = output
    with pytest.raises(CliError, match=message):
        worker.run("purge", "after")
