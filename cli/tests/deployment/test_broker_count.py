"""Tests of the number of brokers that `./board up` chooses, and of what a board without replicas does in their place."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from board_cli.__main__ import build_parser
from board_cli.commands import up
from board_cli.deployment import address, broker_count, memory
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import Membership
from board_cli.running.startup import stores
from board_cli.services import SERVICES
from servicekit.config import board_mode
from tinykraft.log.log_manager import CLEAN_SHUTDOWN, RECOVERY_POINTS

URL = "https://board.example.org"
PUBLIC, CLUB = {"BOARD_PUBLIC_URL": URL}, {"BOARD_MODE": "club"}


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Return a function that runs `up` on a small server, without processes, and returns the number of brokers."""
    for name in ("BOARD_MODE", "BOARD_PUBLIC_URL", "BOARD_CONSOLE", memory.VARIABLE, up.EXTERNAL_BROKER):
        monkeypatch.delenv(name, raising=False)
    layouts: list[Layout] = []
    monkeypatch.setattr(memory, "limit_bytes", lambda: 512 << 20)
    monkeypatch.setattr(address, "public_url", lambda: URL)
    monkeypatch.setattr(up.Supervisor, "run", lambda self, on_ready: layouts.append(self.layout))

    def run(variables: dict[str, str], *options: str) -> int:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        assert up.run(build_parser().parse_args(["up", "--data", str(tmp_path), *options])) == 0
        return layouts[-1].brokers

    return run


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, 3),
        (PUBLIC, 1),
        (CLUB, 1),
        ({"BOARD_MODE": "Club"}, 1),
        (PUBLIC | {"BOARD_MODE": "learner"}, 3),
        (PUBLIC | {"BOARD_CONSOLE": "everybody"}, 3),
        (CLUB | {"BOARD_CONSOLE": "everybody"}, 1),
    ],
)
def test_only_a_new_club_begins_with_one_broker_and_says_so(start, capsys, variables: dict[str, str], expected: int) -> None:
    assert start(variables) == expected
    assert (board_mode.of_new_board() == board_mode.CLUB) == (expected == 1), "the services have another rule"
    assert capsys.readouterr().out.count("begins with one broker") == (expected == 1)


def test_large_server_or_external_cluster_gets_no_single_broker(start) -> None:
    assert start(CLUB, "--no-low-memory") == 3
    assert start(CLUB | {up.EXTERNAL_BROKER: "kafka.example:9092"}) == 3


@pytest.mark.parametrize(("variables", "count"), [(CLUB, 3), ({}, 1)])
def test_the_option_wins(start, capsys, variables: dict[str, str], count: int) -> None:
    assert start(variables, "--brokers", str(count)) == count
    assert "begins with one broker" not in capsys.readouterr().out


@pytest.mark.parametrize(
    ("names", "expected"),
    [("broker/", 1), ("broker-1/", 3), (f"brokers-cluster-id {broker_count.SINGLE_FILE}", 1), ("brokers-cluster-id", 3)],
)
def test_existing_board_keeps_its_number(start, tmp_path: Path, capsys, names: str, expected: int) -> None:
    for name in names.split():
        (Path.mkdir if name.endswith("/") else Path.touch)(tmp_path / name)
    assert start({}, "--no-low-memory") == start(CLUB) == expected
    assert "begins with one broker" not in capsys.readouterr().out


def test_board_whose_first_broker_was_removed_keeps_its_ports(start, tmp_path: Path) -> None:
    Membership(1, (2, 3, 4), (2, 3, 4)).save(tmp_path)
    assert start({}) == 1


@pytest.mark.parametrize(
    ("mode", "variables", "expected"),
    [("club", {}, 1), ("learner", PUBLIC, 3), ("club", {"BOARD_MODE": "learner"}, 3), ("", PUBLIC, 1), (None, PUBLIC, 1)],
)
def test_restored_board_goes_by_the_mode_of_its_backup(start, tmp_path: Path, mode, variables, expected: int) -> None:
    """The mode None stands for a backup from before the table existed."""
    path = Layout(tmp_path).paths.database_file(SERVICES["web"])
    path.parent.mkdir()
    with closing(sqlite3.connect(path)) as database:
        database.executescript("" if mode is None else f"CREATE TABLE site (mode); INSERT INTO site VALUES ('{mode}');")
    assert start(variables) == expected


@pytest.mark.parametrize("membership", [Membership.initial(1), Membership(1, (1, 2, 3), (1, 2, 3)), Membership.initial(3)])
def test_brokers_are_told_to_fsync_because_apache_kafka_may_replace_them(tmp_path: Path, membership: Membership) -> None:
    membership.save(tmp_path)
    brokers = [spec for spec in Layout(tmp_path, brokers=membership.initial_count).processes() if spec.metrics_url]
    assert ["log.flush.interval.messages=1" in spec.command for spec in brokers] == [True] * len(membership.brokers)


@pytest.mark.parametrize(("brokers", "low_memory", "is_forced"), [(1, True, True), (1, False, False), (3, True, False)])
def test_small_server_without_replicas_checks_its_logs_at_each_start(tmp_path: Path, brokers, low_memory, is_forced) -> None:
    layout = Layout(tmp_path, brokers=brokers, low_memory=low_memory)
    stores.prepare_recovery(layout)  # A new board has no directory yet.
    layout.broker_directory(1).mkdir()
    files = [layout.broker_directory(1) / name for name in (CLEAN_SHUTDOWN, RECOVERY_POINTS)]
    for file in files:
        file.touch()
    stores.prepare_recovery(layout)
    assert [file.exists() for file in files] == [not is_forced] * 2
