"""Tests what deploy/reload.sh makes of Compose's configuration. Its `docker` starts nothing, and only records such commands."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
from board_cli.services import ROOT, SERVICES

from .conftest import BROKERS, JOBS, WORKERS

DOCKER = """\
#!/bin/sh
case $2 in
    config) exec "{real}" "$@" ;;
    exec) cat exec-output ;;
    --format) cat engine-version ;;
    *) echo "$*" >>commands; echo "$BUILDX_NO_DEFAULT_ATTESTATIONS" >>no-attestations ;;
esac
"""
OVERRIDE = "docker-compose.override.yml"


@pytest.fixture
def clone(engine: None, tmp_path: Path) -> Path:
    shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
    for path in ROOT.glob("docker-compose*.yml"):
        if path.name != OVERRIDE:
            shutil.copy(path, tmp_path)
    (tmp_path / "docker").write_text(DOCKER.format(real=shutil.which("docker")))
    (tmp_path / "docker").chmod(0o755)
    (tmp_path / "commands").touch()
    (tmp_path / ".env").write_text("WEB_PORT=8100")
    return tmp_path


def shell(clone: Path, command: str) -> "subprocess.CompletedProcess[str]":
    env = os.environ | {"PATH": f"{clone}:{os.environ['PATH']}"}
    return subprocess.run(["sh", "-c", command], cwd=clone, env=env, capture_output=True, text=True, timeout=120, check=False)


def containers(clone: Path) -> dict[str, Any]:
    return json.loads(shell(clone, "COMPOSE_PROFILES=commands docker compose config --format json").stdout)["services"]


def test_plain_commands_have_the_mode_and_a_later_override_until_it_is_turned_off(clone: Path) -> None:
    assert shell(clone, "sh deploy/reload.sh && sh deploy/reload.sh").returncode == 0
    (clone / OVERRIDE).write_text("services: { article: { environment: { OWN: kept } } }")
    reloading = containers(clone)
    assert shell(clone, "sh deploy/reload.sh off").returncode == 0
    plain = containers(clone)

    assert (clone / ".env").read_text() == "WEB_PORT=8100\n"
    assert reloading["article"]["environment"]["OWN"] == plain["article"]["environment"]["OWN"] == "kept"
    assert "/checkout/services/popular/src" in reloading["board"]["environment"]["PYTHONPATH"].split(":")
    assert reloading["web-keys"]["build"]["args"] == {"MEMBER": "web", "TOOLS": "babel"}
    for name in (*BROKERS, "broker-4", "postgres", "valkey", "secrets", "board-scripts"):
        assert reloading[name] == plain[name]
    for name in (*SERVICES, *WORKERS, *JOBS):
        assert reloading[name]["environment"]["BOARD_DEBUG"] == "on"
        assert reloading[name]["command"] == plain[name]["command"]
        assert ("--drills" in reloading[name]["entrypoint"]) == ("container_parent" in str(plain[name].get("entrypoint")))


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        (".env", "BOARD_MODE=Club", "a club's board"),
        (".env", "BOARD_PUBLIC_URL=https://board.example.org", "BOARD_PUBLIC_URL"),
        (".env", "WEB_ADDRESS=0.0.0.0", "WEB_ADDRESS"),
        (OVERRIDE, "services: { article: { ports: ['8101:8000'] } }", "your override file"),
        ("exec-output", "BOARD_PUBLIC_URL=https://board.example.org", "the running board is public"),
        ("exec-output", "BOARD_COMPOSE_ADDRESS=0.0.0.0", "can reach the running board"),
        ("exec-output", "club", "staff have made this a club's board"),
    ],
)
def test_a_shared_board_is_refused_before_a_container_is_replaced(clone: Path, name: str, text: str, reason: str) -> None:
    (clone / name).write_text(text)
    done = shell(clone, "sh deploy/reload.sh")
    assert done.returncode == 1 and reason in done.stderr
    assert "COMPOSE_FILE" not in (clone / ".env").read_text()
    assert (clone / "commands").read_text() in ("", "compose up --build --wait --no-recreate postgres\n")


def test_a_mode_that_the_next_command_would_lose_is_refused(clone: Path) -> None:
    assert (
        "run sh deploy/reload.sh"
        in shell(clone, "COMPOSE_FILE=docker-compose.yml:docker-compose.dev.yml docker compose config").stderr
    )
    assert "would win over .env" in shell(clone, "COMPOSE_FILE=docker-compose.yml sh deploy/reload.sh").stderr


def test_no_build_gets_an_attestation_that_would_replace_the_brokers(clone: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("BUILDX_NO_DEFAULT_ATTESTATIONS", raising=False)
    assert shell(clone, "sh deploy/reload.sh && sh deploy/reload.sh off").returncode == 0
    assert (clone / "no-attestations").read_text().splitlines() == ["1", "1", "1"]


@pytest.mark.parametrize(("version", "warns"), [("20.10.24+dfsg1", True), ("27.5.1", True), ("28.0.0", False), ("dev", False)])
def test_an_engine_whose_loopback_ports_are_not_private_gets_a_warning(clone: Path, version: str, warns: bool) -> None:
    (clone / "engine-version").write_text(version)
    done = shell(clone, "sh deploy/reload.sh")
    assert done.returncode == 0
    if warns:
        assert f"with Docker Engine {version}, machines on your local network may reach" in done.stderr
    else:
        assert done.stderr == ""
