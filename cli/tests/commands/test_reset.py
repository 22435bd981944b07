"""Tests of what `reset` deletes, and of when it deletes nothing. tests/e2e/test_developing.py resets a real board."""

import io
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from board_cli.__main__ import main
from board_cli.deployment import clubs, lock
from board_cli.deployment.layout import Layout
from board_cli.running.startup.preconditions import check_data_directory

Capture = pytest.CaptureFixture[str]
BOARD = ("cluster-id", "keys/origin.json", "broker-1/meta.properties", "valkey/aof", "article/db.sqlite3")


def write(data: Path, name: str, text: str = "") -> None:
    (data / name).parent.mkdir(parents=True, exist_ok=True)
    (data / name).write_text(text)


def files(data: Path) -> set[str]:
    return {str(path.relative_to(data)) for path in data.rglob("*") if path.is_file()}


@pytest.fixture
def data(tmp_path: Path) -> Path:
    for name in BOARD:
        write(tmp_path / "data", name)
    return tmp_path / "data"


def refusal(data: Path, capsys: Capture) -> str:
    before = files(data)
    assert main(["reset", "--yes", "--data", str(data)]) == 1
    assert files(data) == before
    return capsys.readouterr().err


@pytest.mark.parametrize(("answer", "deletes"), [("y\n", True), ("\n", False), ("", False)])
def test_it_deletes_only_after_a_yes(data: Path, monkeypatch: pytest.MonkeyPatch, answer: str, deletes: bool) -> None:
    write(data, "simulation/sums.json")
    monkeypatch.setattr("sys.stdin", io.StringIO(answer))
    assert main(["reset", "--data", str(data)]) == (0 if deletes else 1)
    assert files(data) == {"simulation/sums.json", *(() if deletes else BOARD)}
    check_data_directory(Layout(data))


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("keys/public-url.json", "", "has a public address"),
        ("backups/board.zip", "", "has nightly backups"),
        ("keys/uploads.json", '{"bucket": "s3://club"}', "uploads are in s3://club"),
        ("web/db.sqlite3", "damaged " * 100, "cannot be read"),
        ("thesis.txt", "", "holds thesis.txt, which this board does not use"),
        ("article-copy/db.sqlite3", "", "holds article-copy"),
    ],
)
def test_a_file_shows_that_more_is_at_stake(data: Path, capsys: Capture, name: str, text: str, reason: str) -> None:
    write(data, name, text)
    assert reason in refusal(data, capsys)


def test_a_stored_club_is_refused_whatever_the_shell_says(data: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_MODE", "learner")
    (data / "web").mkdir()
    with closing(sqlite3.connect(data / "web/db.sqlite3")) as database:
        database.execute("CREATE TABLE site AS SELECT 'club' AS mode")
    assert "a club's board" in refusal(data, capsys)


@pytest.mark.parametrize(
    ("variable", "value", "reason"),
    [("BOARD_MODE", "club", "a club's board"), ("BOARD_IN_COMPOSE", "1", "docker compose down --volumes")],
)
def test_a_variable_forbids_it(data: Path, capsys: Capture, monkeypatch, variable: str, value: str, reason: str) -> None:
    monkeypatch.setenv(variable, value)
    assert reason in refusal(data, capsys)


def test_the_variables_of_the_last_start_count(data: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch) -> None:
    (data / "run").mkdir()
    with monkeypatch.context() as unit_file:
        unit_file.setenv("BOARD_MODE", "club")
        clubs.remember_objection(Layout(data))
    assert "its last start showed that this is a club's board" in refusal(data, capsys)
    clubs.remember_objection(Layout(data))
    assert main(["reset", "--yes", "--data", str(data)]) == 0


def test_a_running_board_is_refused(data: Path, capsys: Capture) -> None:
    held = lock.take(Layout(data).paths.lock_file)
    assert "end it with ./board down" in refusal(data, capsys)
    held.release()


def test_a_board_on_an_external_cluster_is_refused(data: Path, capsys: Capture) -> None:
    (data / "broker-1").rename(data / "log")
    assert "external Kafka cluster" in refusal(data, capsys)


def test_a_directory_with_only_the_names_of_a_board_is_refused(tmp_path: Path, capsys: Capture) -> None:
    write(tmp_path, "web/index.html")
    assert "there is no board" in refusal(tmp_path, capsys)


def test_a_link_is_not_followed(data: Path, tmp_path: Path, capsys: Capture) -> None:
    write(tmp_path, "photos/cat.jpg")
    (data / "uploads").symlink_to(tmp_path / "photos")
    assert "holds uploads" in refusal(data, capsys)
    (data / "uploads").rename(data / "valkey/link")
    assert main(["reset", "--yes", "--data", str(data)]) == 0
    assert (tmp_path / "photos/cat.jpg").exists()
