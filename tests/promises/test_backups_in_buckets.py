"""A backup of an earlier release restores into a bucket, and a backup from there has the same picture."""

from pathlib import Path

import pytest
from board_cli.upkeep.backups import archive
from peers.minio import Minio, minio_fixture  # noqa: F401
from promises.test_backups import FIXTURE, board, members

PICTURE, CONTENT = f"pictures/7/{'a' * 24}-64x48.jpg", bytes(range(256)) * 5000


@pytest.mark.full
def test_a_picture_goes_through_a_bucket(minio: Minio, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    bucket, data = minio.new_bucket(), tmp_path / "data"
    with (tmp_path / "old.zip").open("wb") as file:
        archive.write(file.write, ((name, [one]) for name, one in (members(FIXTURE) | {f"uploads/{PICTURE}": CONTENT}).items()))
    monkeypatch.setenv("BOARD_UPLOADS", f"s3://{bucket}")
    done = board("restore", tmp_path / "old.zip", "--data", data)
    assert done.returncode == 0, done.stderr
    assert PICTURE in minio.keys(bucket) and not (data / "uploads").exists()
    assert b"has pictures already" in board("restore", tmp_path / "old.zip", "--data", tmp_path / "trial").stderr

    monkeypatch.delenv("BOARD_UPLOADS")
    done = board("backup", tmp_path / "new.zip", "--data", data)
    assert done.returncode == 0, done.stderr
    found = members(tmp_path / "new.zip")
    assert found[f"uploads/{PICTURE}"] == CONTENT and "keys/uploads.json" not in found
