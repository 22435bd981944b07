"""Runs `board backup` on a club's board whenever it has none since the last 4:00, and deletes old archives (ADR 0142)."""

import errno
import http.client
import json
import os
import shutil
import signal
import sys
import time
from contextlib import closing, suppress
from datetime import datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

from board_cli.clients.notes import note_failed_backup
from board_cli.deployment import lock
from board_cli.deployment.layout import HOST, STOP_TIMEOUT_SECONDS, Layout, ProcessSpec
from board_cli.deployment.purge_record import Record
from board_cli.errors import CliError
from board_cli.processes.child import READY_PROBE_TIMEOUT_SECONDS, Child
from board_cli.services import SERVICES
from board_cli.upkeep.backups import output

KEPT, PATTERN = 7, "nightly-*.zip"  # Web offers the newest for download (`board_web.staff.backups`).
NIGHT = timedelta(hours=4)  # The time of day, in the board's time zone.
START_SECONDS, POLL_SECONDS, RETRY_SECONDS = 300, 600, 3 * 3600  # The pauses after the board's start, a check, and a failure.
FREE_SHARE_MIN, FREE_BYTES_MIN = 0.1, 5 << 30  # The smaller of the two stays free. Below that, /mod/system warns of the disk.


class NightlyBackups:
    """The supervisor calls `tick` from its main loop. The constructor raises CliError if BOARD_BACKUPS is not usable."""

    def __init__(self, layout: Layout) -> None:
        value = os.environ.get("BOARD_BACKUPS", "").strip()
        self._layout, self._directory = layout, Path(value or layout.data / "backups")
        archived = [(layout.data / name).resolve() for name in ("uploads", "keys")]  # A backup must not contain backups.
        if value != "off" and (any(map(self._directory.resolve().is_relative_to, archived)) or not self._directory.is_absolute()):
            raise CliError(f"BOARD_BACKUPS={value!r} is not allowed: off, or an absolute path outside the uploads and keys")
        self._next_poll_at = float("inf") if value == "off" else time.monotonic() + START_SECONDS
        self._child: Child | None = None

    def tick(self) -> None:
        try:
            if self._child is not None and self._child.end_of() is None:
                self._make_room(0)
            elif self._child is not None:
                self._finish(self._child)
            elif time.monotonic() >= self._next_poll_at and not Record(self._layout.data).is_running():
                self._next_poll_at = time.monotonic() + POLL_SECONDS
                if self._is_due():
                    self._start()
        except OSError as error:
            self.close()
            self._next_poll_at = time.monotonic() + RETRY_SECONDS
            note_failed_backup(self._layout.data, lacks_space=error.errno == errno.ENOSPC)

    def _is_due(self) -> bool:
        """Ask web, since staff choose the mode and the time zone. If it is down for two days, /mod/system shows an old backup."""
        web = http.client.HTTPConnection(HOST, self._layout.web_port(SERVICES["web"]), READY_PROBE_TIMEOUT_SECONDS)
        with closing(web), suppress(OSError, http.client.HTTPException, ValueError, KeyError):
            web.request("GET", "/v1/site")
            site = json.load(web.getresponse())
            now = datetime.now(ZoneInfo(site["time_zone"]))
            night = ((now - NIGHT).replace(hour=0, minute=0, second=0) + NIGHT).timestamp()
            return site["is_club"] and not any(night <= file.stat().st_mtime <= now.timestamp() for file in self._archives())
        return False

    def _start(self) -> None:
        self._directory.mkdir(mode=0o700, exist_ok=True)
        output.remove_dead_drafts(self._directory)
        self._make_room(sum(file.stat().st_size for file in self._archives()[-1:]))  # It will be about as large as the last.
        self._path = self._directory / time.strftime("nightly-%Y-%m-%dT%H%M%SZ.zip", time.gmtime())
        command = (sys.executable, "-P", "-m", "board_cli", "backup", str(self._path), "--data", str(self._layout.data))
        spec = ProcessSpec("backup", command, self._layout.data, dict(os.environ), 0, 0)
        with suppress(lock.Held):  # A purge has just begun. With its lock, the two never run at once.
            self._lock = lock.take(Record(self._layout.data).lock_file)
            self._child = Child(spec, self._layout.log_directory / "backup.log")
            self._child.start()

    def _finish(self, child: Child) -> None:
        """Delete the archives that the new one replaces. Raises FileNotFoundError, and deletes none, if the backup has failed."""
        self.close()
        if child.end_of() != "exit status 0":  # It lacks lost uploads, which an older archive may have.
            self._path = self._path.rename(self._path.with_suffix(".incomplete.zip"))
        for file in set(self._archives()[:-KEPT]).intersection(self._spare()) - {self._path}:
            file.unlink()

    def _archives(self) -> list[Path]:
        return sorted(self._directory.glob(PATTERN))

    def _spare(self) -> list[Path]:
        """Return the archives that may be deleted, the oldest first: all but the newest, and the newest complete one."""
        complete = [file for file in self._archives() if ".incomplete" not in file.suffixes]
        return [file for file in self._archives()[:-1] if file not in complete[-1:]]

    def _make_room(self, size: int) -> None:
        """Delete as few archives as `size` more bytes need. Raises OSError, and deletes none, if that would not suffice."""
        usage, spare = shutil.disk_usage(self._directory), self._spare()
        lacking = size + min(usage.total * FREE_SHARE_MIN, FREE_BYTES_MIN) - usage.free
        if lacking > sum(file.stat().st_size for file in spare):
            raise OSError(errno.ENOSPC, "too little space would be left")
        while lacking > 0:
            lacking -= spare[0].stat().st_size
            spare.pop(0).unlink()

    def close(self) -> None:
        """End a running backup, and remove its unfinished file."""
        if (child := self._child) is not None:
            self._child = None
            child.signal(signal.SIGINT)
            child.ends_within(STOP_TIMEOUT_SECONDS)
            self._lock.release()
            output.remove_dead_drafts(self._directory)
