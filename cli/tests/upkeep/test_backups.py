"""Tests of what backup and restore reject, and what a failure leaves behind. tests/promises has tests with real databases.

A backup of a board (an installation of the message board) is a ZIP file of its databases, keys and uploads, with a manifest of
their sizes and checksums. `destination.filling` is the block in which a restore writes the data directory; `restore_marker`
exists until it has finished. `output.new_file(path, data directory)` yields a function that writes to a draft, which becomes the
backup at the end of the block.
"""

import errno
import hashlib
import io
import json
import os
import shutil
import zipfile
from collections.abc import Iterator
from contextlib import ExitStack, nullcontext, suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
from board_cli.__main__ import build_parser, main
from board_cli.deployment import lock
from board_cli.deployment.containers import MARK
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import Record
from board_cli.errors import CliError
from board_cli.running.startup.preconditions import FREE_BYTES_MIN, check_data_directory
from board_cli.services import SERVICES
from board_cli.upkeep.backups import archive, databases, destination, exit_status, output, purge_lock

MEMBERS = {"databases/article.jsonl": b'{"migrations":[],"rows":0}\n', "keys/secret": b"s", "uploads/사진 1/a.png": b"\x89PNG"}


def written(members: dict[str, bytes]) -> bytes:
    file = io.BytesIO()
    archive.write(file.write, ((name, [content]) for name, content in members.items()))
    return file.getvalue()


def read(content: bytes) -> dict[str, bytes]:
    found = archive.Archive(io.BytesIO(content), "FILE")
    return {name: b"".join(found.chunks(name)) for name in found.sizes}


def zipped(members: dict[str, bytes], *, listed: dict[str, bytes] | None = None, **manifest: Any) -> bytes:
    """Build an archive without our writer. `listed` has the files that the manifest describes, if they differ."""
    files = {name: {"bytes": len(data), "sha256": hashlib.sha256(data).hexdigest()} for name, data in (listed or members).items()}
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as made:
        made.writestr("manifest.json", json.dumps({"format": 1, "created": "once", "files": files} | manifest))
        for name, content in members.items():
            made.writestr(name, content)
    return file.getvalue()


def refusal(capsys: pytest.CaptureFixture[str], *words: object) -> str:
    """Run `board WORDS`, check that it fails, and return its error message."""
    assert main(list(map(str, words))) == 1
    return capsys.readouterr().err


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """A data directory with empty database files, which passes for a board until one is opened."""
    layout = Layout(tmp_path / "data")
    for service in SERVICES.values():
        if service.database:
            layout.paths.database_file(service).parent.mkdir(parents=True)
            layout.paths.database_file(service).touch()
    return layout.data


@pytest.mark.ci
def test_truncated_or_corrupted_archive_never_yields_wrong_contents() -> None:
    whole = written(MEMBERS)
    assert read(whole) == MEMBERS
    for place in range(len(whole)):
        with pytest.raises(CliError, match=r"FILE is (damaged|not a backup)"):
            read(whole[:place])
        for bits in (0x01, 0x04, 0x80):
            with suppress(CliError):  # some bytes, such as dates, mean nothing
                assert read(whole[:place] + bytes([whole[place] ^ bits]) + whole[place + 1 :]) == MEMBERS


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (b"", "is not a backup of the board: it is empty"),
        (b"SQLite format 3\0", "is not a backup of the board"),
        (zipped(MEMBERS, format="1"), "has no manifest.json with a format"),
        (zipped(MEMBERS, format=2, files=None), "has format 2, and this release reads formats up to 1"),
        (zipped(MEMBERS, files=[]), "manifest.json is incomplete"),
        (zipped(MEMBERS, listed=MEMBERS | {"keys/public.pem": b"k"}), "keys/public.pem is missing"),
        (zipped(MEMBERS | {"keys/more": b"k"}, listed=MEMBERS), "keys/more is not what its manifest says"),
        (zipped({"keys/secret": b"s"}), "it has no database"),
        (zipped({"databases/shop.jsonl": b"{}"}), "has a database of shop, and this board has none"),
        *(
            (zipped(MEMBERS | {name: b"x"}), f"it has {name!r}, which is outside")
            for name in ("../out", "/out", "uploads/../../out", "uploads//out", "keys/..", "run/lock")
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_archive_is_rejected_before_anything_is_written(
    content: bytes, expected: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "file").write_bytes(content)
    assert expected in refusal(capsys, "restore", tmp_path / "file", "--data", tmp_path / "new")
    assert os.listdir(tmp_path) == ["file"]


def test_a_member_that_was_replaced_is_found_by_its_checksum() -> None:
    found = archive.Archive(io.BytesIO(zipped(MEMBERS | {"keys/secret": b"t"}, listed=MEMBERS)), "FILE")
    with pytest.raises(CliError, match="keys/secret has another checksum"):
        found.check(lambda _: None)


def test_restore_rejects_a_directory_that_is_not_empty_or_in_use(data: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert f"{data} is not empty: it holds article" in refusal(capsys, "restore", "file", "--data", data)
    assert "is not a directory" in refusal(capsys, "restore", "file", "--data", data / "web/db.sqlite3")
    held = lock.take(Layout(data).paths.lock_file)
    assert f"a board runs on {data} (process {os.getpid()})" in refusal(capsys, "restore", "file", "--data", data)
    held.release()


def test_restore_rejects_a_missing_file_and_a_full_disk(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    words = ("restore", tmp_path / "file", "--data", tmp_path / "new")
    assert "file cannot be read: No such file" in refusal(capsys, *words)
    (tmp_path / "file").write_bytes(written(MEMBERS))
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=FREE_BYTES_MIN))
    assert "has 64 MiB free, and 65 MiB are needed" in refusal(capsys, *words)
    assert os.listdir(tmp_path) == ["file"]


def test_failed_restore_removes_its_files(tmp_path: Path) -> None:
    (tmp_path / "lost+found").mkdir()
    for layout in (Layout(tmp_path), Layout(tmp_path / "new")):
        with pytest.raises(OSError, match="full"), destination.filling(layout):  # noqa: PT012 - its end is under test
            (layout.data / "keys").mkdir()
            with pytest.raises(CliError, match="has not finished"):
                check_data_directory(layout)
            with pytest.raises(CliError, match="another restore"):
                destination.check(layout)
            raise OSError(errno.ENOSPC, "full")
        assert os.listdir(tmp_path) == ["lost+found"]


def test_unfinished_restore_is_not_replaced_if_other_files_were_added(data: Path) -> None:
    Layout(data).paths.restore_marker.touch()
    destination.check(Layout(data))
    (data / "notes.txt").touch()
    with pytest.raises(CliError, match=r"it holds notes\.txt"):
        destination.check(Layout(data))


def test_backup_rejects_an_incomplete_board_and_an_unusable_file_name(
    data: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "old").write_text("precious")
    assert "old exists already" in refusal(capsys, "backup", tmp_path / "old", "--data", data)
    assert f"{tmp_path} is a directory" in refusal(capsys, "backup", tmp_path, "--data", data)
    assert f"there is no directory {tmp_path / 'no'}" in refusal(capsys, "backup", tmp_path / "no/file", "--data", data)
    assert "there is no board in" in refusal(capsys, "backup", tmp_path / "file", "--data", tmp_path / "no")
    (data / "comment/db.sqlite3").unlink()
    assert "comment/db.sqlite3 is missing" in refusal(capsys, "backup", tmp_path / "file", "--data", data)
    Layout(data).paths.restore_marker.touch()
    assert "has not finished" in refusal(capsys, "backup", tmp_path / "file", "--data", data)
    assert sorted(os.listdir(tmp_path)) == ["data", "old"] and (tmp_path / "old").read_text() == "precious"


def test_backup_in_a_container_rejects_a_path_outside_any_volume(capsys: pytest.CaptureFixture[str], monkeypatch: Any) -> None:
    monkeypatch.setenv(MARK, "1")  # This variable tells the commands that they run in a container.
    monkeypatch.setattr(os.path, "ismount", lambda path: path == Path("/"))
    advice = refusal(capsys, "backup", "/app/board.zip", "--data", "/nowhere")
    assert "(umask 077; docker compose run --rm -T board backup - > FILE)" in advice


def test_output_of_a_failed_backup_is_not_a_valid_zip_file() -> None:
    def members() -> Iterator[tuple[str, list[bytes]]]:
        yield "keys/secret", [b"s"]
        raise CliError("a database has gone")

    file = io.BytesIO()
    with pytest.raises(CliError):
        archive.write(file.write, members())
    assert file.getvalue() and not zipfile.is_zipfile(file)


def test_backup_stops_before_it_fills_the_boards_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=FREE_BYTES_MIN + 5))
    with pytest.raises(CliError, match="too full"), output.new_file(tmp_path / "file", tmp_path) as write:
        write(b"six b.")
    assert os.listdir(tmp_path) == []


def test_concurrent_backup_with_the_same_name_does_not_replace_the_first(tmp_path: Path) -> None:
    (tmp_path / f"{output.DRAFT_PREFIX}killed").write_text("half")  # The draft of a killed backup, which is removed.
    with ExitStack() as slow:
        slow.enter_context(output.new_file(tmp_path / "file", tmp_path))(bytes(1 << 20))
        with output.new_file(tmp_path / "file", tmp_path) as quick:
            quick(b"first")
        assert len(os.listdir(tmp_path)) == 2  # The finished backup, and the slow one's draft.
        with pytest.raises(CliError, match="exists already"):
            slow.close()
    assert os.listdir(tmp_path) == ["file"] and (tmp_path / "file").read_text() == "first"


@pytest.fixture
def reader(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Stands in for the processes that read the databases."""
    reader = Mock()
    reader.name = "article"
    reader.dump.return_value = [os.urandom(2000)]
    monkeypatch.setattr(databases, "readers", lambda *_: nullcontext([reader]))
    monkeypatch.setattr(databases, "take_snapshots", lambda readers: readers)
    return reader


@pytest.mark.parametrize("place", [0, 1000, -20])
def test_a_file_that_the_disk_has_changed_is_no_backup(
    place: int, data: Path, reader: Mock, capsys: Any, monkeypatch: Any
) -> None:
    def damage(path: Path) -> None:
        content = bytearray(path.read_bytes())
        content[place] ^= 0xFF
        path.write_bytes(content)

    monkeypatch.setattr(output, "fsync_path", damage)
    assert "could not be read back" in refusal(capsys, "backup", data.parent / "file", "--data", data)
    assert os.listdir(data.parent) == ["data"] and not (data / "notes").exists()


@pytest.mark.parametrize(("number", "status"), [(errno.EIO, 1), (errno.EDQUOT, exit_status.NO_ROOM), (errno.EINVAL, 0)])
def test_a_name_that_the_disk_fails_to_store_is_no_backup(
    number: int, status: int, data: Path, reader: Mock, monkeypatch: Any
) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=1 << 30, free=1 << 30))
    monkeypatch.setattr(output, "fsync_path", Mock(side_effect=[None, OSError(number, os.strerror(number))]))
    assert main(["backup", str(data.parent / "file"), "--nightly", "--data", str(data)]) == status
    assert (data.parent / "file").exists() == (status == 0)


def test_only_a_nightly_backup_leaves_a_tenth_of_the_disk(data: Path, reader: Mock, monkeypatch: Any) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=10 << 30, free=1 << 30))
    words = ["backup", str(data.parent / "file"), "--data", str(data)]
    assert main([*words, "--nightly"]) == exit_status.NO_ROOM
    assert main(words) == 0


def test_a_directory_among_the_keys_does_not_spoil_the_archive(data: Path, reader: Mock) -> None:
    (data / "keys/old").mkdir(parents=True)
    (data / "keys/old/secret").touch()
    (data / "keys/secret").touch()
    assert main(["backup", str(data.parent / "file"), "--data", str(data)]) == 0
    assert set(read((data.parent / "file").read_bytes())) == {"databases/article.jsonl", "keys/secret"}


def test_backup_waits_for_a_purge_and_then_holds_its_lock(data: Path, reader: Mock, capsys: Any, monkeypatch: Any) -> None:
    record = Record(data)
    purge = lock.take(record.lock_file)
    words = ["backup", str(data.parent / "file"), "--data", str(data)]
    monkeypatch.setattr(purge_lock, "WAIT_MINUTES", 0)
    assert "a purge or another backup has held" in refusal(capsys, *words)
    assert os.listdir(data.parent) == ["data"] and record.is_running()

    def attempts_around_the_purges_end(*_: float) -> Iterator[None]:
        yield
        purge.release()
        yield

    monkeypatch.setattr(purge_lock, "attempts", attempts_around_the_purges_end)
    reader.dump.side_effect = lambda _: [b"locked" if record.is_running() else b"not locked"]
    assert main(words) == 0
    assert "waiting for a purge" in capsys.readouterr().err and not record.is_running()
    assert read((data.parent / "file").read_bytes()) == {"databases/article.jsonl": b"locked"}


def test_a_board_without_room_for_the_lock_can_be_backed_up(data: Path, reader: Mock, capsys: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(lock, "take", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
    assert main(["backup", str(data.parent / "file"), "--data", str(data)]) == 0
    assert "without the purge's lock" in capsys.readouterr().err


def test_file_argument_accepts_relative_paths_tilde_and_dash(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", "/home/minji")
    files = [build_parser().parse_args(["backup", text]).file for text in ("백업 1.zip", "~/board.zip", "-")]
    assert files == [tmp_path / "백업 1.zip", Path("/home/minji/board.zip"), None]
