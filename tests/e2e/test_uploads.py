"""A real board whose uploads move to a bucket of MinIO and back, with verify, purge, backup and restore.

`upload` uploads a test photo, `post` embeds it in a post, `get` requests it, and `shows_scene` recognizes it. `./board purge`
erases deleted content, and `./board verify` checks that the stores are consistent.
"""

import zipfile
from pathlib import Path

import pytest
from e2e.test_pictures import get, post, upload
from peers.minio import PASSWORD, Minio, minio_fixture  # noqa: F401
from photos import opened, shows_scene
from running_board import EmbeddedBoard, embedded_board

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]


def test_uploads_in_a_bucket_support_moves_verify_purge_backup_and_restore(minio: Minio, tmp_path: Path) -> None:
    bucket, backup = minio.new_bucket(versioned=True), str(tmp_path / "backup.zip")
    first, second = ({"BOARD_UPLOADS": f"s3://{bucket}/{prefix}"} for prefix in ("first", "second"))
    with embedded_board(tmp_path / "first", brokers=1, environment=first) as board:
        # The later commands find the bucket without this variable.
        del board.environment["BOARD_UPLOADS"]
        kept, lost, deleted = upload(board), upload(board), upload(board)
        post(board, kept)
        article = post(board, deleted)
        assert shows_scene(opened(get(board, deleted).content))
        # A purge removes the picture of a deleted post from the bucket.
        board.made("article", "DELETE", f"articles/{article}")
        board.must("purge")
        keys = {f"/pictures/{Path(key).name}": key for key in minio.keys(bucket)}
        assert keys.keys() == {kept["url"], lost["url"]}

        # An object that vanishes is reported by `verify`, and by `backup`, which still writes its archive but exits with 3.
        minio.client.delete_object(Bucket=bucket, Key=keys[lost["url"]])
        verified, backed_up = board.run("verify"), board.run("backup", backup)
        assert verified.returncode == 1 and f"{Path(lost['url']).name} is missing" in verified.stdout
        assert backed_up.returncode == 3 and Path(lost["url"]).name in backed_up.stderr
        assert "no difference" in board.must("verify", "--forget-lost-files")
        assert "stop the board first" in board.run("move-uploads", "directory").stderr
    # The backup has neither the bucket's name nor its password.
    with zipfile.ZipFile(backup) as archive:
        assert not any(word.encode() in archive.read(name) for name in archive.namelist() for word in (PASSWORD, bucket))

    # A restore needs an empty prefix. The restored picture then moves to the local directory, and on to a third prefix.
    assert "has pictures already" in EmbeddedBoard(tmp_path / "second", environment=first).run("restore", backup).stderr
    assert "lacks 1 missing file" in EmbeddedBoard(tmp_path / "second", environment=second).must("restore", backup)
    for target in ("directory", f"s3://{bucket}/third"):
        assert "moved 1 file " in EmbeddedBoard(tmp_path / "second").must("move-uploads", target)
    assert {key.partition("/")[0] for key in minio.keys(bucket)} == {"first", "third"}
    assert not list(tmp_path.glob("*/uploads/**/*.jpg"))
    with embedded_board(tmp_path / "second", brokers=1) as restored:
        assert shows_scene(opened(get(restored, kept).content))
