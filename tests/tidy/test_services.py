"""Checks that services are discovered from their directories, so that adding one needs no change to the tools.

Each directory in services/ declares itself in its pyproject.toml (the manifest). Its `port` there is an offset from 8000. `PORTS`
are the allowed offsets, and `USER_PORTS` those reserved for services that users add. `Layout` computes the processes and ports of
a local installation, and `generator.renewed` regenerates docker-compose.yml.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from board_cli.compose import generator, listings
from board_cli.deployment.layout import Layout
from board_cli.services import PORTS, ROOT, SERVICES, TOPICS, USER_PORTS, BadManifest, load
from board_events.catalog import CATALOG

# A script that prints the services that the launcher, the test runner, the checks and Compose each discover.
FOUND = """
import json, check, suites
from pathlib import Path
from board_cli.compose import generator
from board_cli.deployment.layout import Layout
from board_cli.services import SERVICES, dead_letter_topics
print(json.dumps({
    "processes": {spec.name: spec.port for spec in Layout(Path("/data")).processes()},
    "suites": [suite.path for suite in suites.SUITES],
    "checks": [step.name for step in check.STEPS],
    "layers": check.layers(),
    "topics": list(dead_letter_topics()),
    "compose": generator.renewed(generator.FILE.read_text(), SERVICES.values()),
}))
"""


def test_compose_files_match_the_services() -> None:
    text = generator.FILE.read_text("utf-8")
    assert text == generator.renewed(text, SERVICES.values()), "run ./board compose, and commit docker-compose.yml"
    assert generator.SCALE_FILE.read_text("utf-8") == generator.scale_override(SERVICES.values()), "run ./board compose"


def test_addresses_helm_values_and_alert_match_the_services() -> None:
    texts = listings.renewed(list(SERVICES.values()))
    assert [path.name for path, text in texts.items() if text != path.read_text("utf-8")] == [], "run ./board compose"


def test_every_list_of_services_in_the_import_rules_has_all_built_in_ones() -> None:
    lists = re.findall(r"=\n((?:    .*\n)+)", (ROOT / ".importlinter").read_text("utf-8"))
    built_in = {service.package for service in SERVICES.values() if service.is_built_in}
    of_services = [set(names.split()) for names in lists if "board_web" in names.split()]
    assert len(of_services) > 1 and all(names >= built_in for names in of_services)


def test_every_event_topic_is_created_by_a_service() -> None:
    assert sorted(TOPICS) == sorted({kind.topic for kind in CATALOG.values()})


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    """This checkout with one service more: a copy of the smallest, under another name and port."""
    of_users = [name for name, service in SERVICES.items() if not service.is_built_in]  # One may have the port.
    for name in ("cli", "tools", "services", "docker-compose.yml", ".importlinter", "board"):
        source, target = ROOT / name, tmp_path / name
        target.parent.mkdir(exist_ok=True)
        ignored = shutil.ignore_patterns("__pycache__", "*.egg-info", ".*cache", *of_users)
        shutil.copytree(source, target, ignore=ignored) if source.is_dir() else shutil.copy(source, target)
    new = tmp_path / "services" / "trending"
    shutil.copytree(tmp_path / "services" / "popular", new)
    (new / "src" / "popular").rename(new / "src" / "trending")
    manifest = (new / "pyproject.toml").read_text("utf-8")
    manifest = manifest.replace("popular", "trending").replace("port = 3", "port = 9")
    (new / "pyproject.toml").write_text(manifest, "utf-8")
    return tmp_path


@pytest.mark.ci
def test_a_new_service_is_found_by_everything(copy: Path) -> None:
    environment = {**os.environ, "PYTHONPATH": f"{copy}/cli/src:{copy}/tools"}
    done = subprocess.run([sys.executable, "-c", FOUND], env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = json.loads(done.stdout)
    assert {found["processes"][name] for name in ("trending", "trending worker", "trending jobs")} == {8009, 8019, 8029}
    assert "services/trending" in found["suites"]
    assert "types of services/trending/src (mypy --strict)" in found["checks"]
    # The import-linter rules name the new service wherever they name its model.
    assert found["layers"].count("\n    trending\n") == found["layers"].count("\n    popular\n") > 1
    for container in ("trending", "trending-worker", "trending-jobs"):
        assert f"\n  {container}:" in found["compose"]
    assert "article-topic.trending.dlt" in found["topics"]


@pytest.mark.ci
@pytest.mark.parametrize(
    ("port", "search", "notification"), [(5, 8065, 8007), (7, 8005, 8067), (8, 8005, 8007), (30, 8005, 8007), (39, 8005, 8007)]
)
def test_users_service_keeps_a_port_that_a_newer_built_in_service_also_wants(
    copy: Path, port: int, search: int, notification: int
) -> None:
    """search and notification have the offsets 5 and 7, which were once free for users, and yield them by moving to 65 and 67."""
    manifest = copy / "services" / "trending" / "pyproject.toml"
    manifest.write_text(manifest.read_text("utf-8").replace("port = 9", f"port = {port}"), "utf-8")
    services, layout = load(copy / "services"), Layout(Path("/data"))
    assert [layout.port_numbers.web_port(services[name]) for name in ("trending", "search", "notification")] == [
        8000 + port,
        search,
        notification,
    ]
    compose_text = generator.renewed(generator.FILE.read_text("utf-8"), services.values())
    assert f"${{SEARCH_PORT:-{generator.NUMBER}{search}}}:8000" in compose_text


def test_no_two_processes_can_get_one_port_and_the_board_leaves_the_users_ports_alone() -> None:
    layout = Layout(Path("/data"))
    services = [replace(SERVICES["popular"], port=port) for port in PORTS]
    ports = [
        port(service)
        for service in services
        for port in (layout.port_numbers.web_port, layout.port_numbers.health_port, layout.port_numbers.jobs_port)
    ]
    assert len({*ports, layout.port_numbers.valkey_port, layout.port_numbers.control_port}) == len(ports) + 2
    own = [SERVICES[name] for name in ("web", "article", "comment", "popular", "read-view", "search", "notification")]
    assert not {port for service in own for port in (service.port, service.fallback_port)} & set(USER_PORTS)


@pytest.mark.ci
def test_two_services_with_the_same_port_are_rejected(copy: Path) -> None:
    manifest = copy / "services" / "trending" / "pyproject.toml"
    manifest.write_text(manifest.read_text("utf-8").replace("port = 9", "port = 3"), "utf-8")
    with pytest.raises(BadManifest, match=r"services popular and trending both have port = 3; free are .*9"):
        load(copy / "services")


@pytest.mark.ci
@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("port = 6", "needs a port, one of 0, 1"),
        ('port = "5"', r"port = '5' is not allowed; fields are port, database"),
        ("port = 5\nqueue = true", r"queue = True is not allowed; fields are port, database"),
    ],
)
def test_invalid_manifest_is_rejected(copy: Path, line: str, message: str) -> None:
    manifest = copy / "services" / "trending" / "pyproject.toml"
    manifest.write_text(manifest.read_text("utf-8").replace("port = 9", line), "utf-8")
    with pytest.raises(BadManifest, match=message):
        load(copy / "services")
