"""Tests of what `up --reload`, `logs` and `manage` decide without a running board."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from board_cli.__main__ import build_parser, main
from board_cli.deployment.layout import Layout
from board_cli.running.clients.supervisor import process_names
from board_cli.running.processes import sources
from board_cli.running.processes.log_files import LogReader
from board_cli.services import ROOT, SERVICES

Capture = pytest.CaptureFixture[str]


@pytest.mark.parametrize("setting", ["BOARD_MODE=club", "BOARD_PROXY=127.0.0.1", "BOARD_PUBLIC_URL=https://board.example"])
def test_reloading_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Capture, setting: str) -> None:
    name, value = setting.split("=")
    monkeypatch.setenv(name, value)
    assert main(["up", "--reload", "--data", str(tmp_path)]) == 1
    error = capsys.readouterr().err
    assert "--reload is refused" in error and name in error


def test_reloading_is_refused_where_staff_have_chosen_a_club(tmp_path: Path, capsys: Capture) -> None:
    (tmp_path / "web").mkdir()
    with closing(sqlite3.connect(tmp_path / "web/db.sqlite3")) as database:
        database.execute("CREATE TABLE site AS SELECT 'club' AS mode")
    assert main(["up", "--reload", "--data", str(tmp_path)]) == 1
    assert "a club's board" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("file", "services"),
    [
        ("services/popular/src/popular/api.py", {"popular"}),
        ("services/popular/src/popular/.#api.py", set()),
        ("services/popular/tests/test_api.py", set()),
        ("services/web/src/board_web/forum/pages/templates/pages/home.html", set()),
        ("libs/lessons/src/board_lessons/text.py", {"web"}),
        ("libs/events/src/board_events/samples/new.json", set(SERVICES)),
        ("libs/wire/src/tinykraft_wire/macos.py", set(SERVICES)),
    ],
)
def test_a_file_concerns_the_services_that_use_it(file: str, services: set[str]) -> None:
    directories = {name: sources.source_directories(service.directory) for name, service in SERVICES.items()}
    assert {name for name in SERVICES if sources.concerns(ROOT / file, directories[name])} == services


def test_an_empty_migration_waits_for_its_operations(tmp_path: Path) -> None:
    path = tmp_path / "migrations/0002_auto.py"
    path.parent.mkdir()
    path.write_text("class Migration:\n    operations = [\n    ]\n")
    assert not sources.is_ready_migration(path)
    path.write_text("class Migration:\n    operations = [RunPython(fill)]\n")
    assert sources.is_ready_migration(path)


@pytest.mark.parametrize("words", [["read-view-worker"], ["read-view", "worker"], ["read-view worker"]])
def test_a_process_has_the_names_of_compose_and_of_status(tmp_path: Path, words: list[str]) -> None:
    assert process_names(Layout(tmp_path), words) == ["read-view worker"]
    assert process_names(Layout(tmp_path, low_memory=True), words) == ["read-view"]


@pytest.mark.parametrize("line", ["--data d web migrate -h", "web --data=d migrate -h", "web migrate -h --data d"])
def test_manage_passes_on_all_but_the_data_directory(line: str) -> None:
    arguments = build_parser().parse_args(["manage", *line.split()])
    assert (arguments.data, arguments.service, arguments.words) == (Path("d"), "web", ["migrate", "-h"])


def test_logs_unpack_tracebacks_and_escape_control_characters(tmp_path: Path, capsys: Capture) -> None:
    entry = {"time": "T", "level": "ERROR", "logger": "x", "message": "\x1b[2J", "exception": "Traceback\nKeyError"}
    (tmp_path / "log").mkdir()
    (tmp_path / "log/web.log").write_text(f"old\n[1]\n{json.dumps(entry)}\n")
    assert main(["logs", "-n", "2", "--data", str(tmp_path)]) == 0
    assert capsys.readouterr().out == "web | [1]\nweb | T ERROR x: \\x1b[2J\nweb | Traceback\nweb | KeyError\n"
    assert main(["logs", "wbe", "--data", str(tmp_path)]) == 1
    assert "there are web" in capsys.readouterr().err


def test_a_followed_log_waits_for_whole_lines_and_survives_a_purge(tmp_path: Path) -> None:
    path = tmp_path / "web.log"
    reader = LogReader(path)
    for content, lines in (("one\ntw", ["one"]), ("one\ntwo\n", ["two"]), ("new\n", ["new"])):
        path.write_text(content)
        assert list(reader.new_lines()) == lines
