"""Runs `./board`, the application's launcher, in a shell with unrelated settings, a proxy, clashing packages, odd paths and tight
limits.

All of these apply at once, to a copy of this checkout into whose virtual environment `./board` installs the project. The copy is
cloned as on Windows, and has no executable file. It borrows the libraries of the environment that runs the tests, so that
only our own packages are built.

`EmbeddedBoard` starts and stops the application.
"""

import os
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path

import log_guard
import pytest
from running_board import EmbeddedBoard, given_board
from wheels import clone_as_on_windows

TIMEOUT_S = 900  # installs first
pytestmark = [
    pytest.mark.soak,  # faster tests cover such a shell for the launcher script and for an installed wheel
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(TIMEOUT_S),
]

PACKAGES_OF_ANOTHER_PROJECT = ("article", "board_cli", "broker", "demo", "events", "servicekit", "tinykraft", "tinykraft_wire")
# Nothing listens on this port, so any request that uses the proxy fails.
PROXY = "http://127.0.0.1:1"
LIMITS = ("sh", "-c", 'umask 077 && ulimit -n 1024 && exec "$@"', "sh")


class BoardInForeignShell(EmbeddedBoard):
    """A board of another checkout, in a shell that was set up for something else."""

    def __init__(self, directory: Path) -> None:
        self.root = directory / "내 프로젝트 (복사본)" / "checkout"  # "My project (copy)"
        self.project = directory / "another project"
        foreign = {
            "BOARD_VENV": str(self.root / ".venv"),  # the default, which EmbeddedBoard would override
            "DJANGO_SETTINGS_MODULE": "mysite.settings",
            "ALLOWED_HOSTS": "mysite.example",
            "DATABASE_URL": "postgres://mysite:secret@db/mysite",
            "http_proxy": PROXY,
            "no_proxy": "",
            "KAFKA_BOOTSTRAP_SERVERS": "kafka.example:9092",
            "KAFKA_LISTENERS": "PLAINTEXT://:1",
            "KAFKA_TOPIC": "orders",
            "CLUSTER_ID": "of-another-cluster",
            "PYTHONPATH": str(self.project),
            "PIP_USER": "1",
            "LC_ALL": "C",
        }
        super().__init__(directory / "내 자료, 100% #1" / "data", environment=foreign)  # "My data"

    def command(self, command: str, *arguments: str) -> list[str]:
        return [*LIMITS, "sh", str(self.root / "board"), *super().command(command, *arguments)[1:]]

    def make(self) -> None:
        """Create the checkout, a virtual environment without our packages, and the unrelated project."""
        self.root.parent.mkdir()
        clone_as_on_windows(self.root.parent, mode=0o644)
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", self.root / ".venv"], check=True)
        packages = sysconfig.get_path("purelib", vars={"base": str(self.root / ".venv")})
        Path(packages, "borrowed.pth").write_text(f"{borrow_libraries(self.project.parent / 'libraries')}\n")
        for package in PACKAGES_OF_ANOTHER_PROJECT:
            (self.project / package).mkdir(parents=True)
            (self.project / package / "__init__.py").write_text(f"raise ImportError('{package} of another project')\n")


def borrow_libraries(directory: Path) -> Path:
    """Link the installed packages into `directory`, without the metadata of our own, or pip would consider those installed."""
    directory.mkdir()
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        if not (path / "direct_url.json").is_file():  # Only packages that were installed from a path have this file.
            (directory / path.name).symlink_to(path)
    return directory


@pytest.fixture(scope="module")
def board(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BoardInForeignShell]:
    log_guard.expect("valkey", r"maxclients|maximum open files")  # LIMITS allows fewer open files than Valkey wants.
    board = BoardInForeignShell(tmp_path_factory.mktemp("stranger"))
    board.make()
    try:
        board.up()
        yield board
    finally:
        board.down()


def test_commands_work_in_a_shell_set_up_for_another_project(board: BoardInForeignShell) -> None:
    board.must("seed", "--small")
    board.must("load", "--seconds", "2", "--rate", "20")
    assert board.must("verify").endswith("no difference\n")
    assert "read-view" in board.must("groups")
    assert board.must("status").endswith("healthy\n")


def test_all_state_is_in_the_data_directory(board: BoardInForeignShell) -> None:
    assert [path.name for path in board.layout.data.parent.iterdir()] == ["data"]
    assert {"article", "comment", "valkey", "broker-1"} <= set(os.listdir(board.layout.data))
    assert (board.layout.data / "article" / "db.sqlite3").is_file()
