"""Tests of the commands inside a Docker Compose container, where they find the board by environment variables.

`require_running` returns the `Layout` (addresses and environment) of the running message board. The supervisor, which runs the
processes outside Compose, does not exist here.
"""

import socket
from pathlib import Path

import pytest
from board_cli.__main__ import main
from board_cli.deployment.containers import KUBERNETES_MARK, MARK
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.services import SERVICES


@pytest.fixture(autouse=True)
def inside(monkeypatch: pytest.MonkeyPatch) -> None:
    """Set the variables of a container. MARK is the variable by which the commands recognise that they run in one."""
    monkeypatch.setenv(MARK, "1")
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", "broker-1:19092")
    for service in SERVICES.values():
        monkeypatch.setenv(f"{service.variable}_URL", f"http://{service.name}:8000")


def running(monkeypatch: pytest.MonkeyPatch, *names: str) -> None:
    """Make only these services' host names resolve, as under Compose, where a stopped container has no DNS name."""

    def resolve(host: str, port: None) -> None:
        if host not in names:
            raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", resolve)


def test_addresses_come_from_the_environment_even_if_only_one_service_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    running(monkeypatch, "comment")
    layout, _ = require_running(Path("/data"))
    assert (layout.bootstrap_servers, layout.urls()["read-view"]) == ("broker-1:19092", "http://read-view:8000")
    assert layout.service_env(SERVICES["article"])["DATABASE_URL"] == "postgresql://article@postgres:5432/article"


def test_stopped_board_is_reported_with_the_compose_command(monkeypatch: pytest.MonkeyPatch) -> None:
    running(monkeypatch)
    with pytest.raises(CliError, match="docker compose up"):
        require_running(Path("/data"))


@pytest.mark.parametrize("command", ["up", "down", "brokers"])
def test_commands_that_need_the_supervisor_are_rejected(command: str, capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    assert main([command, "--data", str(tmp_path)]) == 1
    assert f"{command} does not work under Docker Compose" in capsys.readouterr().err


def test_drills_are_rejected_in_kubernetes(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv(KUBERNETES_MARK, "board")
    assert main(["drill", "leader-dies"]) == 1
    assert "drill does not work in Kubernetes" in capsys.readouterr().err
