"""Runs the reloader of docker-compose.dev.yml without Docker, on a checkout whose only service prints what it runs."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from board_cli.compose import dev_file
from board_cli.compose.changes import Changes
from board_cli.services import ROOT
from waiting import wait_until

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="the reloader runs only in Linux containers")
MANAGE = """\
import pathlib, signal, sys
from shop.settings import PRICE
from board_events import UNIT

if PRICE == "stubborn":
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
print(*sys.argv[1:], PRICE, UNIT, flush=True)
if "--check" in sys.argv:
    sys.exit(not pathlib.Path("migrated").exists())
if "migrate" not in sys.argv:
    signal.pause()
"""
SETTINGS = "services/shop/src/shop/settings.py"
LIBRARY = "libs/events/src/board_events/__init__.py"
MIGRATION = "services/shop/src/shop/migrations/0001_initial.py"
FILES = {
    "services/shop/pyproject.toml": '[project]\ndescription = ""\n[tool.board]\nport = 8\ndatabase = true\n',
    "services/shop/manage.py": MANAGE,
    SETTINGS: "PRICE = 1",
    "libs/events/pyproject.toml": "",
    "libs/rules/src/board_rules/__init__.py": "",
    LIBRARY: "UNIT = 'won'",
    "libs/servicekit/pyproject.toml": "",
    "libs/servicekit/src/servicekit/__init__.py": "",
}


def save(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def wait_for_output(root: Path, text: str) -> None:
    wait_until(lambda: text in (root / "log").read_text(), text)


@contextmanager
def reloading(root: Path, command: str) -> Iterator[None]:
    shutil.copytree(ROOT / "cli/src", root / "cli/src")
    for name, text in FILES.items():
        save(root / name, text)
    sources = [str(root / member / "src") for member in ("cli", "libs/events", "services/shop")]
    env = {"PYTHONPATH": os.pathsep.join(sources), "PYTHONDONTWRITEBYTECODE": "1"}
    with (root / "log").open("w") as log:
        process = subprocess.Popen(
            [sys.executable, "-m", "board_cli.compose.reloader", "shop", command], env=env, stdout=log, stderr=log
        )
    try:
        wait_for_output(root, f"{command} 1 won")
        yield
    finally:
        process.terminate()
        status = process.wait(60)
    assert status == 0


@needs_linux
@pytest.mark.full
def test_a_server_follows_edits_survives_a_syntax_error_and_migrates(tmp_path: Path) -> None:
    with reloading(tmp_path, "web"):
        save(tmp_path / SETTINGS, "PRICE = (")
        wait_for_output(tmp_path, "SyntaxError")
        save(tmp_path / LIBRARY, "UNIT = 'yen'")
        save(tmp_path / SETTINGS, "PRICE = 'stubborn'")
        wait_for_output(tmp_path, "web stubborn yen")
        save(tmp_path / SETTINGS, "PRICE = 2")
        save(tmp_path / MIGRATION, "operations = [1]")
        wait_for_output(tmp_path, "migrate --no-input 2 yen\nweb 2 yen")


@needs_linux
@pytest.mark.full
def test_a_worker_waits_for_the_migration(tmp_path: Path) -> None:
    with reloading(tmp_path, "worker"):
        save(tmp_path / MIGRATION, "operations = [1]")
        wait_for_output(tmp_path, "the container shop has not applied the migrations")
        assert (tmp_path / "log").read_text().count("worker 1 won") == 1
        (tmp_path / "services/shop/migrated").touch()
        wait_for_output(tmp_path, "migrate --check 1 won\nworker 1 won")


def test_added_changed_and_deleted_sources_are_reported_once(tmp_path: Path) -> None:
    for name in ("changed.py", "deleted.json", "same.py"):
        save(tmp_path / name, "1")
    changes = Changes([tmp_path], [tmp_path / "pyproject.toml"])
    for name in ("added.po", "pyproject.toml", "page.html", ".#lock.py"):
        save(tmp_path / name, "1")
    os.utime(tmp_path / "changed.py", (1, 1))  # As when an older copy is moved into place.
    (tmp_path / "deleted.json").unlink()
    (tmp_path / "same.py").chmod(0o600)
    assert [path.name for path in changes.take()] == ["added.po", "changed.py", "deleted.json", "pyproject.toml"]
    assert changes.take() == []


def test_every_library_comes_from_the_checkout() -> None:
    assert set(dev_file.LIBRARIES) == {path.parent.name for path in ROOT.glob("libs/*/pyproject.toml")}
