"""Tests the commands of a purge that a worker runs for a request to its health port."""

import json
from collections.abc import Iterator

import pytest
import requests
from servicekit.outbox.models import OutboxEvent
from servicekit.runtime import worker_commands
from servicekit.runtime.health import HealthServer
from servicekit.upkeep.erasing import outbox
from waiting import wait_until

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
BEGAN = ["--began", "2999-01-01T00:00:00+00:00"]


@pytest.fixture
def url(tmp_path, monkeypatch) -> Iterator[str]:
    (tmp_path / "token").write_text("secret")
    monkeypatch.setenv("BOARD_COMMANDS_TOKEN_FILE", str(tmp_path / "token"))
    server = HealthServer("127.0.0.1", 0, dict)
    server.start()
    yield f"http://127.0.0.1:{server.port}/commands"
    server.stop()


def run(url: str, *arguments: str, token: str = "secret") -> requests.Response:
    return requests.post(url, params={"argument": arguments}, headers={"Authorization": f"Bearer {token}"}, timeout=30)


def lines(response: requests.Response) -> list[dict]:
    return [json.loads(line) for line in response.text.splitlines()]


def test_a_step_runs_and_its_output_ends_with_the_outcome(url) -> None:
    OutboxEvent.objects.create(topic="t", key="k", value=b"deleted", sent_at="2026-01-01T00:00Z")
    assert lines(run(f"{url}/purge", "after", *BEGAN))[-2:] == [{"remains": []}, {"error": ""}]
    assert not OutboxEvent.objects.exists()


def test_a_failure_is_the_last_line_and_leaves_the_worker_serving(url, monkeypatch) -> None:
    monkeypatch.setattr(outbox, "SEND_SECONDS", 0.0)
    OutboxEvent.objects.create(topic="t", key="k", value=b"unsent")
    assert "1 events wait in the outbox" in lines(run(f"{url}/purge", "before", *BEGAN))[-1]["error"]
    assert "invalid choice" in lines(run(f"{url}/purge", "never", *BEGAN))[-1]["error"]
    monkeypatch.setattr(worker_commands, "call_command", lambda *_, **__: 1 / 0)
    assert "ZeroDivisionError" in lines(run(f"{url}/purge"))[-1]["error"]


def test_nothing_runs_without_the_token_and_no_other_command_runs_with_it(url, tmp_path, monkeypatch) -> None:
    statuses = [run(f"{url}/purge", token="guess").status_code, run(f"{url}/shell").status_code]
    (tmp_path / "token").write_text("")
    statuses.append(run(f"{url}/purge", token="").status_code)
    monkeypatch.delenv("BOARD_COMMANDS_TOKEN_FILE")
    assert [*statuses, run(f"{url}/purge").status_code] == [404] * 4


def test_a_step_does_not_begin_after_its_client_has_left(url, monkeypatch) -> None:
    called, served, serve = [], [], worker_commands.serve
    monkeypatch.setattr(worker_commands, "call_command", lambda *given, **_: called.append(given))
    monkeypatch.setattr(worker_commands, "serve", lambda request: served.append(serve(request)))
    with worker_commands._one_at_a_time:
        requests.post(f"{url}/purge", headers={"Authorization": "Bearer secret"}, timeout=30, stream=True).close()
    wait_until(lambda: served, "the end of the request")
    assert called == []
