"""Does the exercises and "Add a field" with only Docker, as printed, on a copy of the tree that deploy/reload.sh runs."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import log_guard
import pytest
import requests
from add_a_field import add_the_field
from board_cli.services import ROOT
from exercises import TIMEOUT_SECONDS, Reader, do_the_exercises, start_command
from expected_outages import expect_service_outage
from getting_started import COMPOSE
from prerequisites import needs_clone
from tinykraft.testing.ports import free_ports
from waiting import wait_until

from .conftest import BROKERS, Project

pytestmark = [needs_clone, pytest.mark.soak, pytest.mark.timeout(2400)]
OTHER_USER = 1234  # Neither root nor the containers' user.


def copy_tree(root: Path) -> None:
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    for name in filter(None, listed.split("\0")):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, root / name)
    if os.getuid() == 0:
        for path in (root, *root.rglob("*")):
            os.chown(path, OTHER_USER, OTHER_USER)


@pytest.fixture(scope="module")
def reader(engine: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    project = Project(name=f"board-reload-{os.getpid()}", root=tmp_path_factory.mktemp("reload") / "board")
    copy_tree(project.root)
    # The number keeps the edited code from the images' version tags, which the Helm chart runs.
    (project.root / ".env").write_text(f"BOARD_NUMBER=3\nWORD_COUNT_PORT={free_ports(1)[0]}\n")

    def shell(command: str) -> str:
        done = project.paste([command])
        assert done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
        return done.stdout

    try:
        shell(start_command(COMPOSE))
        with requests.Session() as browser:
            yield Reader(COMPOSE, project.root, f"http://127.0.0.1:{project.ports['WEB_PORT']}", shell, browser)
    finally:
        project.run("down", "--volumes", "--timeout", "15")


def test_the_guides_work_as_printed(reader: Reader) -> None:
    """They are one test, because each builds on the board that the previous one has left."""
    log_guard.expect("search*", "ValueError.*my bug", traceback=True)
    expect_service_outage()  # Each reload stops a service.
    do_the_exercises(reader, posts=600)
    add_the_field(reader)
    assert {path.stat().st_uid for path in (reader.root / "services").rglob("*")} == {reader.root.stat().st_uid}
    use_the_tools(reader)
    add_a_service(reader)


def use_the_tools(reader: Reader) -> None:
    assert "DEBUG = True" in requests.get(f"{reader.url}/no-such-page", headers={"Accept": "text/html"}, timeout=60).text
    assert "42" in reader.run("echo 'print(6 * 7)' | docker compose run --rm board manage article shell")
    assert "42" in reader.run("echo 'SELECT 6 * 7;' | docker compose run --rm board manage article dbshell")
    reader.run("docker compose run --rm board drill popular-is-killed")


def add_a_service(reader: Reader) -> None:
    starts = f"docker inspect --format '{{{{.State.StartedAt}}}}' $(docker compose ps -q postgres valkey {' '.join(BROKERS)})"
    before = reader.run(starts)
    reader.run("docker compose run --rm board new-service word-count")
    reader.run("docker compose up --build --wait")
    assert reader.run(starts) == before
    assert reader.get("/word-count/v1/articles").ok
    with (reader.root / "services/word-count/src/word_count/consumers.py").open("a") as handler:
        handler.write("print('the edited handler')\n")
    logs = "docker compose logs word-count-worker"
    wait_until(lambda: "the edited handler" in reader.run(logs), "the new service to reload", TIMEOUT_SECONDS)
