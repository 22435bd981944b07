"""Static checks of docker-compose.yml (through `docker compose config`) and the Dockerfile. Nothing is built or started.

`Project()` is a Compose project with free ports, whose `run(...)` returns the output of a Compose command. `engine` skips a test
without Docker. SERVICES are the Django services, RUNNING the long-running containers, ONCE those that run once and exit, and
PORTS the names of the environment variables that choose the published ports.
"""

import os
import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml
from board_cli.compose import listings
from board_cli.services import ROOT, SERVICES
from peers.earlier import export
from prerequisites import needs_clone
from release_history import commit_of, last_release

from .conftest import BROKER_PORTS, BROKERS, METRICS_PORTS, ONCE, PORTS, RUNNING, Project

pytestmark = pytest.mark.ci

Containers = dict[str, dict[str, Any]]


@pytest.fixture(scope="module")
def containers(engine: None) -> Containers:
    """Return the definitions of all containers, including the one that runs `board` commands."""
    return dict(yaml.safe_load(Project().run("--profile", "*", "config"))["services"])


def test_file_defines_all_services_with_health_checks_and_loopback_ports(engine: None) -> None:
    found = yaml.safe_load(Project().run("config"))
    assert set(found["services"]) == RUNNING | ONCE
    for name in RUNNING:
        assert found["services"][name]["healthcheck"]["test"], name
    published = {
        port["published"]: port["host_ip"] for container in found["services"].values() for port in container.get("ports", [])
    }
    # Nothing is reachable from other machines.
    assert len(published) == len(PORTS)
    assert set(published.values()) == {"127.0.0.1"}


@pytest.mark.parametrize(("fails_at", "status", "probes"), [(1, 1, 1), (4, 1, 4), (99, 0, 32)])
def test_a_health_check_after_a_success_goes_on_until_a_probe_fails(
    tmp_path: Path, fails_at: int, status: int, probes: int
) -> None:
    script = (ROOT / "deploy/compose/scripts/probe.sh").read_text("utf-8")
    script = script.replace("/dev/shm/", "").replace("sleep 120", ":")
    command = ["sh", "-c", script, "probe", "sh", "-c", f"echo >>probes; [ $(wc -l <probes) != {fails_at} ]"]
    done = subprocess.run(command, cwd=tmp_path, check=False)
    if done.returncode == 0:
        done = subprocess.run(command, cwd=tmp_path, check=False)
    assert (done.returncode, len((tmp_path / "probes").read_text())) == (status, probes)
    assert (tmp_path / "healthy").exists() == (status == 0)


def test_the_override_for_replicas_gives_each_service_a_range_of_its_own(engine: None) -> None:
    found = yaml.safe_load(Project().run("--file", str(ROOT / "docker-compose.scale.yml"), "config"))["services"]
    taken = set[int]()
    for name in SERVICES:
        (port,) = found[name]["ports"]
        first, last = map(int, port["published"].split("-"))
        assert port["host_ip"] == "127.0.0.1"
        taken.update(range(first, last + 1))
    assert len(taken) == 10 * len(SERVICES)


def test_broker_image_variable_changes_only_the_brokers_image(engine: None, monkeypatch: pytest.MonkeyPatch) -> None:
    ours = Project()
    before = yaml.safe_load(ours.run("config"))
    monkeypatch.setenv("BROKER_IMAGE", "apache/kafka:4.3.1")
    after = yaml.safe_load(ours.run("config"))
    for name in BROKERS:
        assert after["services"][name].pop("image") == "apache/kafka:4.3.1"
        assert before["services"][name].pop("image") == f"board/broker:{ours.name}"
        assert after["services"][name].pop("pull_policy") == "missing"
        assert before["services"][name].pop("pull_policy") == "never"
        assert "build" not in after["services"][name]
    # The services are told the image, because only our brokers end long polls early.
    for found, image in ((before, "board/broker"), (after, "apache/kafka:4.3.1")):
        for service in found["services"].values():
            environment = service.get("environment", {})
            assert environment.pop("BOARD_COMPOSE_BROKER_IMAGE", image) == image
    del after["x-roles"], before["x-roles"]  # Compose also prints the anchors, and one of them has the image.
    assert after == before


def test_the_core_has_no_replica_of_search_and_notification(engine: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_EXTRAS", "0")
    found = yaml.safe_load(Project().run("config"))["services"]
    absent = {name for name, container in found.items() if container.get("deploy", {}).get("replicas") == 0}
    assert absent == {"search", "search-worker", "notification", "notification-worker"}
    for name in ("web", "web-worker", "purge", "drills"):
        assert found[name]["environment"]["BOARD_COMPOSE_EXTRAS"] == "0"


def test_brokers_differ_only_in_their_ids_addresses_and_volumes(engine: None) -> None:
    project = Project()
    found = yaml.safe_load(project.run("config"))["services"]
    shared, addresses, data = list[dict[str, str]](), set[str](), set[str]()
    for number, (name, port, metrics) in enumerate(zip(BROKERS, BROKER_PORTS, METRICS_PORTS, strict=True), start=1):
        environment = found[name]["environment"]
        assert environment.pop("KAFKA_NODE_ID") == str(number)
        advertised = environment.pop("KAFKA_ADVERTISED_LISTENERS")
        assert advertised == f"PLAINTEXT://{name}:19092,EXTERNAL://127.0.0.1:{project.ports[port]}"
        published = {mapping["target"]: mapping["published"] for mapping in found[name]["ports"]}
        assert published == {9092: str(project.ports[port]), 9404: str(project.ports[metrics])}
        shared.append(environment)
        addresses.add(f"{name}:19092")
        data.update(volume["source"] for volume in found[name]["volumes"] if not volume.get("read_only"))
    assert shared[0] == shared[1] == shared[2]
    assert data == set(BROKERS)
    for name in (*SERVICES, *(f"{name}-worker" for name in SERVICES)):
        assert set(found[name]["environment"]["KAFKA_BOOTSTRAP_SERVERS"].split(",")) == addresses


def test_web_is_given_the_brokers_published_addresses(engine: None) -> None:
    project = Project()
    environment = yaml.safe_load(project.run("config"))["services"]["web"]["environment"]
    assert environment["BOARD_COMPOSE_BROKERS"].split(",") == [f"127.0.0.1:{project.ports[name]}" for name in BROKER_PORTS]


@pytest.mark.quick
def test_images_contain_nothing_specific_to_the_build_machine() -> None:
    """The Dockerfile names no host, and copies no tests, caches or data."""
    recipe = (ROOT / "Dockerfile").read_text()
    assert "://" not in recipe
    assert "--index-url" not in recipe
    ignored = (ROOT / ".dockerignore").read_text().splitlines()
    assert "*" in ignored
    assert "**/tests" in ignored
    # The sources of each COPY from the build context must be exactly what .dockerignore lets through with "!".
    copies = [line.split()[1:-1] for line in recipe.splitlines() if line.startswith("COPY ") and "--from" not in line]
    copied = {source.split("/")[0] for sources in copies for source in sources if not source.startswith("--")}
    assert copied == {line[1:].split("/")[0] for line in ignored if line.startswith("!")}
    assert os.path.isdir(ROOT / "broker" / "src")


def test_each_secret_is_mounted_only_by_its_service_and_operator_containers(containers: Containers) -> None:
    def having(volume: str) -> set[str]:
        """Return the containers that mount this volume."""
        return {
            name for name, container in containers.items() if any(v.get("source") == volume for v in container.get("volumes", []))
        }

    operators = {"board", "restore", "republish", "purge", "drills"}  # The containers that run administrative commands.
    assert having("private-keys") == {"web", "web-worker", "web-keys", "web-migrate", "secrets"} | operators
    assert having("postgres-socket") == {"postgres", "databases", "board-scripts"}
    for name in (name for name, service in SERVICES.items() if service.database):
        assert (
            having(f"{name}-password")
            == {container_name for container_name in containers if container_name.startswith(name)} | {"databases"} | operators
        )
    for name in SERVICES:
        assert having(f"{name}-client") == {
            container_name for container_name in containers if container_name.startswith(name)
        } | ({"secrets"} if SERVICES[name].is_built_in else {"acls", "topics"})
    assert having("authority-secrets") == {"secrets"}
    assert having("brokers-secrets") == {*BROKERS, "broker-4", "secrets", "board-scripts"}
    assert having("admin-secrets") == operators - {"restore"} | {"secrets", "acls", "topics", "kafka"}


def test_no_container_is_privileged_or_has_dockers_socket(containers: Containers) -> None:
    for name, container in containers.items():
        assert not container.keys() & {"privileged", "cap_add", "pid", "devices", "security_opt"}, name
        assert not any("docker.sock" in str(volume) for volume in container.get("volumes", [])), name


def test_only_operator_containers_can_choose_the_key_of_a_drill(containers: Containers) -> None:
    def can_write(container: dict[str, Any]) -> bool:
        return any(volume.get("source") == "drill-key" and not volume.get("read_only") for volume in container.get("volumes", []))

    assert {name for name, container in containers.items() if can_write(container)} == {"board", "drills", "purge"}


def test_no_image_of_ours_is_ever_pulled_and_each_is_built_by_up(containers: Containers) -> None:
    pulled = {container["image"] for container in containers.values() if container.get("pull_policy") != "never"}
    built = {container["image"] for container in containers.values() if "build" in container and "profiles" not in container}
    assert pulled == {"postgres:17"}
    assert {container["image"] for container in containers.values()} == pulled | built


def test_every_log_rotates(containers: Containers) -> None:
    for name, container in containers.items():
        assert container["logging"]["driver"] == "json-file", name  # Podman lacks the driver `local`.
        assert container["logging"]["options"].keys() == {"max-size", "max-file"}, name


def test_web_address_variable_moves_only_the_web_port(engine: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WEB_ADDRESS", "192.0.2.7")
    found = yaml.safe_load(Project().run("config"))["services"]
    moved = {
        name: port["host_ip"]
        for name, container in found.items()
        for port in container.get("ports", [])
        if port["host_ip"] != "127.0.0.1"
    }
    assert moved == {"web": "192.0.2.7"}
    assert found["web"]["environment"]["BOARD_COMPOSE_ADDRESS"] == "192.0.2.7"
    assert not found["web"]["environment"]["BOARD_CONSOLE"]


def test_no_shell_program_stands_in_the_files(containers: Containers) -> None:
    for name, container in containers.items():
        words = [
            *container.get("entrypoint", []),
            *container.get("command", []),
            *container.get("healthcheck", {}).get("test", []),
        ]
        assert not set("".join(words)) & set("\n;|&$<>"), name


def test_no_anonymous_volume_is_left_and_bind_mounts_work_under_selinux(containers: Containers) -> None:
    for name, container in containers.items():
        mounts = container.get("volumes", [])
        if container["image"].startswith("postgres:"):
            assert "/var/lib/postgresql/data" in {mount["target"] for mount in mounts}, name
        assert all(mount["bind"].get("selinux") == "z" for mount in mounts if mount["type"] == "bind"), name


def configuration(root: Path, *options: str) -> dict[str, Any]:
    """Return what Compose makes of a checkout, with the project's default name and ports."""
    command = ["docker", "compose", *options, "--profile", "*", "config"]
    as_in_a_shell = os.environ | {"PWD": str(root)}
    return dict(yaml.safe_load(subprocess.check_output(command, cwd=root, env=as_in_a_shell, timeout=120)))


@pytest.fixture
def clone(engine: None, tmp_path: Path) -> Path:
    """Return a directory of another name that has the Compose files."""
    shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
    for path in ROOT.glob("docker-compose*.yml"):
        shutil.copy(path, tmp_path)
    return tmp_path


def test_a_second_board_shares_nothing_with_the_first(clone: Path) -> None:
    def resources(board: dict[str, Any]) -> set[str]:
        names = {volume["name"] for volume in board["volumes"].values()}
        for container in board["services"].values():
            names |= {container["image"], *container.get("build", {}).get("tags", [])}
            names |= {port["published"] for port in container.get("ports", [])}
        return names | {board["name"]}

    (clone / ".env").write_text("WEB_PORT=80\nBOARD_UPLOADS=s3://first\n")
    (clone / "docker-compose.override.yml").write_text("volumes: { postgres: { name: large-disk } }")
    second = configuration(clone, "--env-file", "deploy/compose/second.env")
    assert resources(configuration(clone)) & resources(second) == {"postgres:17"}
    environment = second["services"]["web"]["environment"]
    assert environment["BOARD_UPLOADS"] == "/data/uploads"
    assert environment["BOARD_LOCAL_URL"] == "http://127.0.0.1:18000"
    assert environment["BOARD_COMPOSE_BROKERS"] == "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094"
    assert environment["BOARD_COOKIE_SUFFIX"] == "1"


def test_clones_of_the_same_name_share_no_data_or_image_with_each_other_or_an_earlier_release(clone: Path) -> None:
    def resources(root: Path) -> set[str]:
        board = configuration(root)
        names = {resource["name"] for resource in (board, *board["volumes"].values(), *board["networks"].values())}
        return names | {container["image"] for container in board["services"].values()}

    namesake = shutil.copytree(clone, clone / "trial" / clone.name)
    own = resources(clone)
    assert own & resources(namesake) == {"postgres:17"}
    assert not own & {"board", "board_postgres", "board/web", "board/web:latest"}


def test_every_container_waits_for_the_check_of_the_clone(containers: Containers) -> None:
    def waits(name: str) -> bool:
        return name == "clone-check" or any(map(waits, containers[name].get("depends_on", {})))

    assert [name for name in containers if not waits(name)] == []


def test_a_new_service_changes_nothing_that_a_broker_or_store_depends_on(clone: Path) -> None:
    """Compose replaces a container whose definition or image has changed, and version 2.26 also all that depend on it."""
    before = configuration(clone)["services"]
    added = replace(SERVICES["search"], name="added", group="added", port=39, routes=())
    for path, text in listings.renewed([*SERVICES.values(), added]).items():
        if path.suffix == ".yml":
            (clone / path.relative_to(ROOT)).write_text(text, "utf-8")
    after = configuration(clone)["services"]
    assert after["added-worker"]["environment"]["ADDED_URL"] == "http://added:8000"
    unchecked = [*BROKERS, "broker-4", "postgres", "valkey"]
    while unchecked:
        name = unchecked.pop()
        assert after[name] == before[name]
        assert after[name]["image"].partition(":")[0] in (
            "board/broker",
            "board/scripts",
            "board/secrets",
            "board/valkey",
            "postgres",
        )
        assert after[name].get("build", {}).get("target") in (None, "broker", "scripts", "secrets", "valkey")
        unchecked.extend(after[name].get("depends_on", {}))


@needs_clone
def test_the_last_releases_containers_keep_their_names_volumes_and_ports(clone: Path, tmp_path_factory) -> None:
    """A renamed volume would start an upgraded board empty."""
    (clone / ".env").write_text("COMPOSE_PROJECT_NAME=board\n")  # `clone-check` asks for this line.
    released = tmp_path_factory.mktemp("released")
    export(commit_of(last_release().name), released, "deploy/compose", "docker-compose*")
    before, after = configuration(released), configuration(clone)

    def volumes(container: dict[str, Any]) -> set[tuple[str, str]]:
        return {(mount.get("source"), mount["target"]) for mount in container.get("volumes", []) if mount["type"] == "volume"}

    assert after["name"] == before["name"]
    assert after["volumes"].items() >= before["volumes"].items()
    # `secrets` only looked into this volume to tell a new board, and now secures every public one.
    unneeded = {"secrets": {("broker-1", "/brokers/broker-1")}}
    for name, old in before["services"].items():
        new = after["services"][name]
        assert volumes(new) >= volumes(old) - unneeded.get(name, set()), name
        assert new.get("ports") == old.get("ports"), name


def test_an_override_file_can_copy_a_container_without_its_ports(clone: Path) -> None:
    readme = (clone / "deploy/compose/README.md").read_text("utf-8")
    (example,) = re.findall(r"```yaml\n(.*?)```", readme, re.DOTALL)
    (clone / "docker-compose.override.yml").write_text(example)
    found = configuration(clone)["services"]
    del found["search"]["ports"]
    assert found["second-search"] == found["search"]
