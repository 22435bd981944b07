"""Nightly backups of a real board whose data directory is on a real, small file system.

Mounting one needs a mount namespace, so the test runs this file as a program in one. That program calls `NightlyBackups.tick`
itself, because the supervisor would wait for five minutes and then for the next night. tests/year leaves it to the supervisor.
"""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import log_guard
import pytest
from board_cli.supervisor import nightly_backups
from board_cli.upkeep.backups import retention
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import wait_until
from year.club import Member

MB = 1 << 20
# Mounts a file system at $0, and runs the other arguments.
MOUNTED = 'mount -t tmpfs -o size=160m none "$0" && exec "$@"'


@pytest.mark.timeout(300)
@pytest.mark.skipif(given_board() is not None, reason="starts a board of its own")
@pytest.mark.skipif(shutil.which("unshare") is None, reason="unshare (util-linux) is not installed")
def test_a_backup_without_room_deletes_nothing_and_staff_are_told(tmp_path: Path) -> None:
    on_small_disk = ["unshare", "-rm", "sh", "-c", MOUNTED, str(tmp_path)]
    probe = subprocess.run([*on_small_disk, "true"], capture_output=True, text=True, check=False)
    if probe.returncode != 0:
        pytest.skip(f"this machine lets nobody mount a file system of their own: {probe.stderr.strip()}")
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path), "BOARD_BACKUPS": ""}
    with subprocess.Popen([*on_small_disk, sys.executable, __file__, str(tmp_path)], env=environment) as program:
        try:
            assert program.wait() == 0
        finally:
            program.terminate()  # After a timeout, this lets it stop its board.


def pass_a_night(board: EmbeddedBoard) -> None:
    """The supervisor does not look while the command runs, so that must keep the reserve by itself."""
    backups = nightly_backups.NightlyBackups(board.layout)
    backups.tick()
    wait_until(backups._child.end_of, "the end of the backup")
    backups.tick()


def outgrow_the_disk_and_recover(board: EmbeddedBoard, disk: Path) -> None:
    chair = Member(board, "chair")
    board.must("staff", chair.name)

    def system_page() -> str:
        return chair.request("GET", "/mod/system", headers={"Accept-Language": "en"}).text

    directory = board.layout.data / "backups"
    directory.mkdir()
    old = [directory / f"nightly-2020-01-0{day}T190000Z.zip" for day in range(1, 8)]
    for archive in old:
        archive.write_bytes(bytes(MB))
        os.utime(archive, (0, 0))
    # After an import, the next archive is much larger than the last.
    imported = os.urandom(12 * MB)
    (board.layout.data / "uploads").mkdir(exist_ok=True)
    (board.layout.data / "uploads/imported").write_bytes(imported)
    ballast = disk / "ballast"
    ballast.write_bytes(bytes(retention.room_bytes(directory) - 8 * MB))

    pass_a_night(board)
    assert sorted(directory.iterdir()) == old
    assert "its last 64 MiB must stay free" in (board.layout.paths.log_directory / "backup.log").read_text(), board.logs()
    assert "Its disk is too full" in system_page()
    status = board.run("status")
    assert status.returncode == 1 and "its disk is too full" in status.stdout, status.stdout
    chair.post("Written after the failure", "The board still has room.")

    ballast.unlink()
    pass_a_night(board)
    *kept, new = sorted(directory.iterdir())
    assert kept == old[1:], board.logs()
    assert "The last backup was made at" in system_page()
    assert "backup:" not in board.must("status")

    restored = EmbeddedBoard(disk / "restored", brokers=1)
    restored.must("restore", str(new))
    assert (restored.layout.data / "uploads/imported").read_bytes() == imported
    assert b"Written after the failure" in (restored.layout.data / "article/db.sqlite3").read_bytes()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    nightly_backups.START_SECONDS = 0
    small_disk = Path(sys.argv[1])
    settings = {"BOARD_MODE": "club", "BOARD_SIGN_UP": "open", "BOARD_LOW_MEMORY": "on"}
    log_guard.expect("backup", "it is in the data directory")
    with embedded_board(small_disk / "data", brokers=1, environment=settings) as club:
        outgrow_the_disk_and_recover(club, small_disk)
    log_guard.judge()
