"""Backups of real databases: of one moment, whole on SQLite and PostgreSQL, and restored by every later release.

`testdata/backup-1.zip` is what `./board backup` wrote, in format 1, of the data directory in `format-2.tar.xz` with one upload.
It is never changed: a later format adds its own.
"""

import fcntl
import itertools
import json
import os
import sqlite3
import subprocess
import sys
import threading
import time
import zipfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import psycopg
import pytest
import requests
from board_cli.__main__ import main
from board_cli.deployment import containers, first_location, lock
from board_cli.deployment.layout import Layout
from board_cli.services import SERVICES
from board_cli.upkeep import uploads
from board_cli.upkeep.backups import archive
from board_cli.upkeep.backups import databases as dumping
from expected_outages import expect_lost_data
from peers.postgresql import PostgresMissing, postgresql
from promises import stored
from promises.stored import TESTDATA
from promises.test_data import check_answers, story_of, unpack
from running_board import embedded_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.full
FIXTURE = TESTDATA / "backup-1.zip"
# Those whose rows are the origin of events.
OWNERS = [name for name, service in SERVICES.items() if service.database and service.topics]
EVENT = "INSERT INTO outbox_event (topic, key, value, created_at) VALUES ('turns', '{}', {}, '2026-03-01 09:00:00')"
BOARD = (sys.executable, "-P", "-m", "board_cli")


def board(*words: object, given: bytes = b"") -> "subprocess.CompletedProcess[bytes]":
    return subprocess.run([*BOARD, *map(str, words)], input=given, capture_output=True, timeout=TIMEOUT_SECONDS, check=False)


def connect(data: Path, name: str) -> sqlite3.Connection:
    return sqlite3.connect(data / name / "db.sqlite3", TIMEOUT_SECONDS, isolation_level=None, check_same_thread=False)


def tables(data: Path) -> dict[str, list[Any]]:
    """Everything that a backup has to keep, read without Django."""
    found = {}
    for name in OWNERS:
        with closing(connect(data, name)) as database:
            for (table,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
                kept = " WHERE sent_at IS NULL" if table == "outbox_event" else ""
                columns = ", ".join(sorted(f'"{one[1]}"' for one in database.execute(f"PRAGMA table_info({table})")))
                columns = "app, name" if table == "django_migrations" else columns
                if table not in ("sqlite_sequence", "relay_lease"):
                    found[f"{name}.{table}"] = sorted(database.execute(f"SELECT {columns} FROM {table}{kept}"), key=repr)
    return found


def members(path: Path) -> dict[str, bytes]:
    with zipfile.ZipFile(path) as found:
        return {name: found.read(name) for name in found.namelist() if name != archive.MANIFEST}


@contextmanager
def writing_in_turns(execute: dict[str, Callable[[str], object]], value: str) -> Iterator[list[int]]:
    """Event n goes into database n % 3, after n - 1 was committed: each moment has the events 0 to n. Those that are done."""
    done, stop = list[int](), threading.Event()

    def write() -> None:
        for number, name in enumerate(itertools.cycle(OWNERS)):
            execute[name](EVENT.format(number, value))
            done.append(number)
            if stop.wait(0.0005):
                return

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_until(lambda: len(done) > len(OWNERS), "the first writes")
        yield done
        assert writer.is_alive(), "a write was refused"
    finally:
        stop.set()
        writer.join()


def check_one_moment(path: Path, acknowledged: int) -> None:
    lines = [line for name, content in members(path).items() if name.endswith(".jsonl") for line in content.splitlines()]
    numbers = sorted(int(json.loads(line)[2]) for line in lines if b',"turns",' in line)
    assert numbers == list(range(len(numbers))) and len(numbers) >= acknowledged


def test_a_backup_of_format_1_is_restored_also_after_a_killed_attempt(tmp_path: Path) -> None:
    expect_lost_data()
    layout, story = Layout(tmp_path / "새 게시판"), story_of("format-2", "board")
    account = story["account"]
    with subprocess.Popen([*BOARD, "restore", FIXTURE, "--data", layout.data]) as killed:
        wait_until(layout.paths.database_file(SERVICES["web"]).exists, "the first database")
        killed.kill()
    assert b"has not finished" in board("up", "--data", layout.data).stderr

    done = board("restore", "-", "--data", layout.data, given=FIXTURE.read_bytes())
    assert done.returncode == 0, done.stderr
    unpack("format-2", tmp_path / "original")
    assert tables(layout.data) == tables(tmp_path / "original")
    assert (layout.data / "uploads/사진/첫 그림.png").read_bytes() == bytes(range(256))
    assert layout.paths.republish_marker.exists() and first_location.copied_from(layout.data, layout.port_base)
    with embedded_board(layout.data, brokers=1) as restored:
        assert not layout.paths.republish_marker.exists()
        assert "no difference" in restored.must("verify")
        # Those of read-view name offsets of the old log.
        check_answers(restored, {"answers": {name: one for name, one in story["answers"].items() if name in OWNERS}})
        (cookie,) = requests.get(f"{restored.urls['web']}/login", timeout=TIMEOUT_SECONDS).cookies
        assert cookie.name.startswith("csrf_") and cookie.name not in account["cookies"]
        assert restored.ask("web", "POST", "tokens", {name: account[name] for name in ("name", "password")}).ok


@pytest.mark.ci
def test_newer_migrations_are_refused_before_anything_changes(tmp_path: Path) -> None:
    newer = members(FIXTURE)
    newer["databases/comment.jsonl"] = newer["databases/comment.jsonl"].replace(b"0005_comment_version", b"0999_future")
    with (tmp_path / "file").open("wb") as file:
        archive.write(file.write, ((name, [content]) for name, content in newer.items()))
    done = board("restore", tmp_path / "file", "--data", tmp_path / "new")
    assert done.returncode == 1 and b"a newer release has written the data (migration comment.0999_future)" in done.stderr
    assert os.listdir(tmp_path) == ["file"]


@pytest.mark.ci
def test_a_backup_of_sqlite_is_of_one_moment_and_has_no_sent_event(tmp_path: Path) -> None:
    data, path = tmp_path / "data", tmp_path / "백업 1.zip"
    unpack("format-2", data)
    with ExitStack() as stack:
        databases = {name: stack.enter_context(closing(connect(data, name))) for name in OWNERS}
        assert databases["article"].execute("SELECT id FROM outbox_event WHERE sent_at IS NOT NULL").fetchall()
        with writing_in_turns({name: one.execute for name, one in databases.items()}, "x'00ff'") as done:
            acknowledged = len(done)
            # The snapshot of comment comes later than the others, as behind a writer. These writers skip the queue.
            turn = stack.enter_context((data / "comment/db.sqlite3-turn").open("w"))
            fcntl.flock(turn, fcntl.LOCK_EX)
            with subprocess.Popen([*BOARD, "backup", path, "--data", data]) as backup, turn:
                wait_until(lambda: lock.holder(data / "web/db.sqlite3-turn") is not None, "the turn of web's snapshot")
                time.sleep(0.3)
    assert backup.returncode == 0
    check_one_moment(path, acknowledged)
    assert path.stat().st_mode & 0o777 == 0o600
    events = members(path)["databases/article.jsonl"].partition(b'"outbox_event"')[2].partition(b'{"table"')[0].splitlines()[1:]
    assert events and all(b',"turns",' in line for line in events)


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
@pytest.mark.parametrize("can_fork", [True, False])
def test_a_reader_loads_its_service_only_when_its_turn_has_come(
    can_fork: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    unpack("format-2", tmp_path / "data")
    if not can_fork:
        monkeypatch.setattr(dumping.ForkServer, "fork", Mock(side_effect=ChildProcessError))
    with dumping.readers(Layout(tmp_path / "data"), [SERVICES["web"]]) as readers:
        (reader,) = dumping.take_snapshots(readers)
        libraries = Path(f"/proc/{reader._process.pid}/maps")
        # The service imports cryptography, whose compiled library then shows that it is loaded.
        assert isinstance(reader._process, subprocess.Popen) != can_fork and "cryptography" not in libraries.read_text()
        assert uploads.required(reader) == set()
        assert "cryptography" in libraries.read_text()
        assert "psycopg" not in libraries.read_text() and "confluent_kafka" not in libraries.read_text()
        assert b'{"table":"outbox_event"' in b"".join(reader.dump(Mock()))


def test_a_reader_of_sqlite_waits_without_django_and_dumps_its_last_snapshot(tmp_path: Path) -> None:
    unpack("format-2", tmp_path)
    listing_imports = {"PYTHONPROFILEIMPORTTIME": "1"}
    with (
        closing(connect(tmp_path, "article")) as writer,
        dumping.started(Layout(tmp_path), SERVICES["article"], "dump_rows", env=listing_imports) as reader,
    ):
        assert reader.line() == b"ready\n"
        for key in ("between the snapshots", "after the snapshots"):
            reader.send(b"hold\n")
            assert reader.line() == b"held\n"
            reader.send(b"release\n")
            reader.line()
            writer.execute(EVENT.format(key, "x''"))
        imports = os.pread(reader._errors.fileno(), 1 << 20, 0)
        assert b"sqlite3" in imports and b"django" not in imports
        rows = b"".join(reader.dump(Mock()))
    assert b"between the snapshots" in rows and b"after the snapshots" not in rows


@pytest.mark.soak
@pytest.mark.parametrize("is_queued", [True, False])
def test_a_reader_of_sqlite_gives_up_on_a_writer_that_never_ends(is_queued: bool, tmp_path: Path) -> None:
    unpack("format-2", tmp_path)
    with (
        closing(connect(tmp_path, "article")) as writer,
        (tmp_path / "article/db.sqlite3-turn").open("w") as turn,
        dumping.started(Layout(tmp_path), SERVICES["article"], "dump_rows") as reader,
    ):
        assert reader.line() == b"ready\n"
        if is_queued:
            fcntl.flock(turn, fcntl.LOCK_EX)
        writer.execute("BEGIN IMMEDIATE")
        reader.send(b"hold\n")
        assert reader.line() == b"busy\n"


@pytest.mark.soak
def test_a_long_transaction_in_one_database_delays_the_backup_and_not_the_writers_of_another(tmp_path: Path) -> None:
    unpack("format-2", tmp_path / "data")
    with closing(connect(tmp_path / "data", "comment")) as slow, closing(connect(tmp_path / "data", "article")) as other:

        def is_held() -> bool:
            try:
                other.executescript("PRAGMA busy_timeout = 0; BEGIN IMMEDIATE; COMMIT")
            except sqlite3.OperationalError:
                return True
            return False

        slow.execute("BEGIN IMMEDIATE")
        with subprocess.Popen([*BOARD, "backup", tmp_path / "file", "--data", tmp_path / "data"]) as backup:
            wait_until(is_held, "the attempt at a snapshot")
            wait_until(lambda: not is_held(), "the end of the hold", 10)
            other.execute(EVENT.format(0, "x''"))
            slow.execute(EVENT.format(1, "x''"))
            slow.execute("COMMIT")
    assert backup.returncode == 0
    check_one_moment(tmp_path / "file", 2)


@pytest.fixture
def containers_on_postgresql(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, str]]:
    """This process as the container of the commands, with empty databases; service -> URL."""
    with ExitStack() as stack:
        try:
            names = [name for name, service in SERVICES.items() if service.database]
            urls = stored.create_databases(stack.enter_context(postgresql("board")), names)
        except PostgresMissing as missing:
            pytest.skip(str(missing))
        monkeypatch.setenv(containers.MARK, "1")
        monkeypatch.setenv("WEB_URL", "http://127.0.0.1:1")
        monkeypatch.setattr(containers, "database_env", lambda service: {"DATABASE_URL": urls[service.name]})
        monkeypatch.setattr(os.path, "ismount", lambda path: path == tmp_path)
        for variable, name in stored.KEY_FILES.items():
            path = tmp_path / ("public" if "PUBLIC" in variable else "private") / name
            path.parent.mkdir(exist_ok=True)
            monkeypatch.setenv(variable, str(path))
        yield {name: urls[name] for name in OWNERS}


@pytest.mark.full
def test_postgresql_takes_a_backup_of_sqlite_and_gives_one_of_one_moment(
    containers_on_postgresql: dict[str, str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    data, path = tmp_path / "data", tmp_path / "again.zip"
    with ExitStack() as stack:
        urls = containers_on_postgresql
        databases = {name: stack.enter_context(psycopg.connect(url, autocommit=True)) for name, url in urls.items()}
        databases["comment"].execute("CREATE TABLE board (id int); CREATE TABLE comment (id int)")
        assert main(["restore", str(FIXTURE), "--data", str(data)]) == 1
        assert "the database of comment: the database is not empty" in capsys.readouterr().err and not data.exists()
        # As after an interrupted restore.
        data.mkdir()
        Layout(data).paths.restore_marker.touch()
        assert main(["restore", str(FIXTURE), "--data", str(data)]) == 0
        (highest,) = databases["article"].execute("SELECT max(id) FROM article_like").fetchone()
        assert databases["article"].execute("SELECT nextval('article_like_id_seq')").fetchone() == (highest + 1,)

        with writing_in_turns({name: one.execute for name, one in databases.items()}, r"'\x00ff'") as done:
            acknowledged = len(done)
            assert main(["backup", str(path), "--data", str(data)]) == 0
    check_one_moment(path, acknowledged)

    def comparable(content: bytes) -> set[bytes]:
        """Without the first line, which counts the rows."""
        return {line for line in content.splitlines() if b',"turns",' not in line and not line.startswith(b'{"migrations"')}

    before, after = members(FIXTURE), members(path)
    assert {name: comparable(one) for name, one in after.items()} == {name: comparable(one) for name, one in before.items()}
