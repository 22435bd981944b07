"""Tests of `board move-uploads` with a fake transfer: the order of its steps, resuming, and the buckets that `up` rejects.

Uploaded pictures are in an S3 bucket or in the data directory, which is "" here and "directory" on the command line. The command
has three steps: the action "copy", switching the stored location (`uploads_record`), and the action "move", which deletes the
originals. `prepare_start(layout, warn)` is the check of `board up`.
"""

import shutil
from pathlib import Path
from typing import Any

import pytest
from board_cli.__main__ import main
from board_cli.commands import move_uploads
from board_cli.deployment import uploads_record
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.upkeep import uploads

BUCKET = "s3://bucket/board"


@pytest.fixture
def data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv("BOARD_UPLOADS", raising=False)
    monkeypatch.setattr(uploads, "check", lambda *args, **options: None)
    (tmp_path / "data/keys").mkdir(parents=True)
    Layout(tmp_path / "data").paths.public_key_file.touch()
    return tmp_path / "data"


def move(data: Path, *words: str, failing: str = "") -> list[tuple[str, str, str]]:
    """Run the command, and return (action, source, the board's location at that time) for each transfer.

    The action `failing` is interrupted. An empty list means that the command refused, or had nothing to do.
    """
    steps = []

    def transfer(layout: Layout, action: str, source: str, *_: Any) -> None:
        steps.append((action, source, deployment().bucket(layout)))
        if action == failing:
            raise CliError("interrupted")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(move_uploads, "_transfer", transfer)
        main(["move-uploads", *words, "--data", str(data)])
    return steps


def test_originals_are_deleted_only_after_the_board_has_switched(data: Path) -> None:
    assert move(data, BUCKET, failing="copy") == [("copy", "", "")]
    assert move(data, "s3://third") == []  # Another target is refused while a move is unfinished.
    assert move(data, BUCKET, failing="move") == [("copy", "", ""), ("move", "", BUCKET)]
    assert move(data, BUCKET) == [("move", "", BUCKET)]
    assert move(data, BUCKET) == []


def test_an_unfinished_move_can_be_undone(data: Path) -> None:
    move(data, BUCKET, failing="move")
    assert move(data, "directory") == [("copy", BUCKET, BUCKET), ("move", BUCKET, "")]


def test_copy_of_a_board_cannot_use_or_empty_its_originals_bucket(data: Path) -> None:
    move(data, BUCKET)
    copy = shutil.copytree(data, data.with_name("copy"))
    with pytest.raises(CliError, match="is a copy of"):
        uploads.prepare_start(Layout(copy), pytest.fail)
    assert move(copy, "directory") == []
    move(copy, "directory", "--keep", failing="copy")  # --keep leaves the originals, also when the move is resumed.
    assert move(copy, "directory") == [("copy", BUCKET, BUCKET)]
    # A renamed directory is not a copy.
    uploads.prepare_start(Layout(data.rename(data.with_name("renamed"))), pytest.fail)


def test_up_records_a_bucket_unless_pictures_would_stay_behind(data: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_UPLOADS", BUCKET)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "hush")
    (data / "uploads/pictures/1").mkdir(parents=True)
    (picture := data / "uploads/pictures/1/a.jpg").touch()
    with pytest.raises(CliError, match=f"move-uploads {BUCKET}"):
        uploads.prepare_start(Layout(data), pytest.fail)
    assert uploads_record.variables(data) == {"BOARD_UPLOADS": str(data / "uploads")}
    picture.unlink()
    uploads.prepare_start(Layout(data), pytest.fail)
    assert uploads_record.variables(data).items() >= {"BOARD_UPLOADS": BUCKET, "AWS_SECRET_ACCESS_KEY": "hush"}.items()
    assert "hush" not in (data / uploads_record.FILE).read_text()
