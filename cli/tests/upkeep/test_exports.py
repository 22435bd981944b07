"""`./board import` unpacks an export, and `./board export` says why it cannot begin."""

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


def unpack_all(directory: Path, boards: str) -> list[exports.ExportedBoard]:
    file = zip_of(directory, FREE)
    with ZipFile(file, "a") as archive:
        archive.writestr("boards.json", boards)
    exports.unpack_all(file, directory, Progress(disable=True))
    return exports.boards_in(directory)


@pytest.mark.parametrize(("more", "is_old"), [("", True), (', "site_readers": "members"', False)])
def test_export_of_1_1_0_is_recognized(tmp_path: Path, more: str, is_old: bool) -> None:
    (board,) = unpack_all(tmp_path, f'[{{"slug": "free", "readers": "staff"{more}}}]')
    assert board == exports.ExportedBoard("free", "staff", tmp_path / FREE)
    assert exports.has_unchecked_addresses(board.messages) == is_old


@pytest.mark.parametrize(
    ("boards", "advice"),
    [
        ("[", "is damaged"),
        ('[{"slug": "free"}]', "each with its readers"),
        ('[{"slug": "../boards/free", "readers": "staff"}]', "a slug of"),
        ('[{"slug": "other", "readers": "staff"}]', "lacks the file"),
        ('[{"slug": "free", "readers": "staff"}, {"slug": "free", "readers": "members"}]', "boards once"),
    ],
)
def test_wrong_list_of_boards_is_refused(tmp_path: Path, boards: str, advice: str) -> None:
    with pytest.raises(CliError, match=advice):
        unpack_all(tmp_path, boards)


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
