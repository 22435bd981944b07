"""Checks that real versions of Compose, and podman-compose, agree on docker-compose.yml. None of them needs an engine for that.

`.ci/run --full` installs each version as VERSION/bin/docker-compose in the directory BOARD_TEST_COMPOSE_VERSIONS.
"""

import json
import os
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from board_cli.services import ROOT

from .conftest import ONCE, RUNNING

# 2.26.0 is the oldest that the README promises, and 2.32.4 does not pass `depends_on` on through `extends`.
OLDER_VERSIONS = ("2.26.0", "2.29.7", "2.32.4", "2.40.1")
NEWEST_VERSION = "5.5.1"
FILE = ROOT / "docker-compose.yml"
MODES = {
    "plain": [],
    "overridden": ["--file", "docker-compose.scale.yml", "--file", "docker-compose.dev.yml"],
}


@cache
def resolved(version: str, mode: str) -> dict[str, Any]:
    """Return the containers as this version of Compose sees them."""
    directory = os.environ.get("BOARD_TEST_COMPOSE_VERSIONS", "")
    program = Path(directory, version, "bin/docker-compose")
    if not directory or not program.exists():
        pytest.skip(f"Compose {version} is missing from BOARD_TEST_COMPOSE_VERSIONS; .ci/run --full installs it")
    command = [program, "--env-file", os.devnull, "--file", FILE, *MODES[mode], "--profile", "*", "config", "--format", "json"]
    output = subprocess.check_output(command, cwd=ROOT, env=os.environ | {"BOARD_RELOAD": "on", "PWD": str(ROOT)}, timeout=120)
    containers = json.loads(output)["services"]
    for container in containers.values():
        # Only newer versions print the variables that are not set, as null.
        variables = container.get("environment", {})
        container["environment"] = {name: value for name, value in variables.items() if value is not None}
        for mount in container.get("volumes", []):
            mount.get("bind", {}).pop("create_host_path", None)  # Only older versions print this default.
    return dict(containers)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("version", OLDER_VERSIONS)
def test_every_version_resolves_the_same_containers(version: str, mode: str) -> None:
    containers, expected = resolved(version, mode), resolved(NEWEST_VERSION, mode)
    assert containers.keys() == expected.keys()
    assert "secrets" in containers["broker-1"].get("depends_on", {})
    for name, container in containers.items():
        assert container == expected[name], name


@pytest.mark.quick
def test_no_container_extends_a_chain_or_a_file_that_repeats_the_services_environment() -> None:
    """Before version 5, Compose reads a file again for each `extends`. And podman-compose follows only one of them."""
    containers = yaml.safe_load(FILE.read_text("utf-8"))["services"]
    files = {container["extends"]["file"] for container in containers.values() if "extends" in container}
    assert files
    for file in files:
        entries = yaml.safe_load((ROOT / file).read_text("utf-8"))["services"]
        with_environment = [name for name, entry in entries.items() if "VALKEY_URL" in entry.get("environment", {})]
        assert len(with_environment) <= 1, file
        # kafka-node is there for users' override files.
        assert {name for name, entry in entries.items() if "extends" in entry} <= {"kafka-node"}, file
    assert "kafka-node" not in {container["extends"]["service"] for container in containers.values() if "extends" in container}


@pytest.mark.soak
def test_podman_compose_loads_the_file() -> None:
    """It takes over ten seconds for that. With --dry-run, it needs no Podman."""
    pytest.importorskip("podman_compose")
    command = [sys.executable, "-m", "podman_compose", "--dry-run", "--env-file", os.devnull, "--file", FILE, "config"]
    output = subprocess.check_output(command, cwd=ROOT, timeout=240)
    assert yaml.safe_load(output)["services"].keys() == RUNNING | ONCE
