"""`./board import` unpacks one board of an export, and `./board export` says why it cannot begin."""

from pathlib import Path
from zipfile import ZipFile

import pytest
from board_cli.__main__ import main
from board_cli.errors import CliError
from board_cli.upkeep import exports
from rich.progress import Progress

FREE = "boards/free/messages.jsonl"


def zip_of(directory: Path, *names: str) -> Path:
    with ZipFile(directory / "club.zip", "w") as archive:
        for name in names:
            archive.writestr(name, "content")
    return directory / "club.zip"


def unpack(file: Path) -> Path:
    (file.parent / "work").mkdir()
    return exports.unpack(file, "free", file.parent / "work", Progress(disable=True))


def test_only_the_chosen_board_is_unpacked_and_only_into_the_directory(tmp_path: Path) -> None:
    messages = unpack(zip_of(tmp_path, FREE, "boards/free/../../../a.txt", "boards/free-2/messages.jsonl", "members.csv"))
    files = {path for path in tmp_path.rglob("*") if path.is_file()}
    assert files == {tmp_path / "club.zip", messages, messages.with_name("a.txt")}


@pytest.mark.parametrize(("name", "advice"), [("topics.mbox", "unpack it first"), ("boards/a/messages.jsonl", "--from: a$")])
def test_zip_file_without_the_board_is_refused(tmp_path: Path, name: str, advice: str) -> None:
    with pytest.raises(CliError, match=advice):
        unpack(zip_of(tmp_path, name))


def test_interrupted_export_is_refused(tmp_path: Path) -> None:
    file = zip_of(tmp_path, FREE)
    file.write_bytes(file.read_bytes()[:-30])
    assert exports.is_zip(file)
    with pytest.raises(CliError, match="damaged or incomplete"):
        unpack(file)


def test_nothing_is_unpacked_onto_a_full_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(exports, "FREE_BYTES_MIN", 2**60)
    with pytest.raises(CliError, match="free some space"):
        unpack(zip_of(tmp_path, FREE))
    assert not any((tmp_path / "work").iterdir())


def test_export_without_a_board_writes_nothing(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["export", "--data", str(tmp_path), str(tmp_path / "club.zip")]) == 1
    assert "there is no board in" in capsys.readouterr().err
    assert not any(tmp_path.iterdir())
