"""The operator's part of the long-run test: runs a secured board, backs it up, monitors it, and verifies it at the end."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from zoneinfo import ZoneInfo

from mail_server import MailServer
from running_board import EmbeddedBoard
from waiting import wait_until
from year import curves
from year.club import Club, Wait

# Unlike the board's default, it has daylight saving time.
ZONE = ZoneInfo("Europe/Berlin")
# As in the manual's line for cron.
BACKUP_DAYS = 14
NIGHTLY_KEPT = 7


class Operator:
    def __init__(self, club: Club, backups: Path, csv: Path) -> None:
        self.club, self.board, self._backups, self._csv = club, club.board, backups, csv
        self.samples: list[curves.Sample] = []
        self._nightly_archives: set[Path] = set()  # All that were seen, also those that are deleted by now.
        self._began = time.time()

    def back_up(self) -> Path:
        backup = self._backups / f"board-{datetime.now(ZONE):%F-%H%M%S}.zip"
        self.board.must("backup", str(backup))
        for path in self._backups.glob("board-*.zip"):
            if path.stat().st_mtime < time.time() - BACKUP_DAYS * 86_400:
                path.unlink()
        return backup

    def expect_nightly_backup(self) -> None:
        """The supervisor makes one complete archive tonight, and then keeps exactly the newest seven."""
        tonight = f"nightly-{datetime.now(UTC):%F}T*Z.zip"
        wait_until(lambda: any(self._backups.glob(tonight)), "the nightly backup")
        (archive,) = self._backups.glob(tonight)
        self._nightly_archives.add(archive)
        expected = sorted(self._nightly_archives)[-NIGHTLY_KEPT:]
        wait_until(lambda: sorted(self._backups.glob("nightly-*")) == expected, f"only the archives {expected}")
        assert not (self.board.layout.data / "notes/failed-backup.json").exists(), self.board.logs()

    def measure(self) -> None:
        position = {"hours": round((time.time() - self._began) / 3600, 3), "posts": len(self.club.posts)}
        self.samples.append(position | curves.measure(self.board, self._backups))
        curves.write(self._csv, self.samples)

    def check_health(self) -> None:
        self.board.must("status")
        assert self.board.must("verify").endswith("no difference\n")


@contextmanager
def operated_board(directory: Path, csv: Path, wait: Wait, environment: dict[str, str]) -> Iterator[Operator]:
    """Start a board in `directory` with a mail server and a club, and stop it at the end."""
    (directory / "backups").mkdir(parents=True)
    csv.parent.mkdir(parents=True, exist_ok=True)
    mail = MailServer()
    settings = {"BOARD_ZONE": ZONE.key, "BOARD_SECURE": "on", **mail.environment, **environment}
    board = EmbeddedBoard(directory / "data", environment=settings)
    with mail.up():
        try:
            board.up()
            yield Operator(Club(board, mail, wait), directory / "backups", csv)
        finally:
            board.down()
