"""Runs `board backup` on a public board or a club's whenever it has none since the last 4:00 or its set-up (ADR 0142).

That command takes the purge's lock, leaves the disk's reserve free, and succeeds only when its archive is on disk and has been
read back. Older archives are deleted after such a success, and at no other time. A failure is reported to staff.
"""

import http.client
import json
import math
import os
import signal
import sys
import time
from contextlib import closing, suppress
from datetime import datetime, timedelta
from pathlib import Path
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo

from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import STOP_TIMEOUT_SECONDS, ProcessSpec
from board_cli.deployment.purge_record import Record
from board_cli.errors import CliError
from board_cli.running.clients.notes import note_failed_backup, set_up_at
from board_cli.running.processes.child import READY_PROBE_TIMEOUT_SECONDS, Child
from board_cli.services import SERVICES
from board_cli.upkeep.backups import exit_status, output, retention

NIGHT = timedelta(hours=4)  # The time of day, in the board's time zone.
START_SECONDS = 300  # The pause after the board's start.
POLL_SECONDS = 60  # The pause between two checks whether a backup is due.
RETRY_SECONDS = 3 * 3600  # The pause after a failure.
DEADLINE_HOURS = 4  # A backup that hangs would otherwise hold the purge's lock for ever.


class NightlyBackups:
    """The supervisor, or under Compose `purge --watch`, calls `tick`. The constructor raises CliError for a bad BOARD_BACKUPS."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._log_path = layout.paths.log_directory / "backup.log"
        self._directory = layout.data / "backups"
        self._next_poll_at = time.monotonic() + START_SECONDS
        setting = os.environ.get("BOARD_BACKUPS", "").strip()
        if setting == "off":
            self._next_poll_at = math.inf
        elif setting:
            self._directory = _checked_directory(setting, layout.data)
        # The running backup, and the archive that it writes.
        self._child: Child | None = None
        self._new_archive = Path()

    @property
    def is_running(self) -> bool:
        return self._child is not None

    def tick(self) -> None:
        try:
            if self._child is None:
                self._start_if_due()
            elif self._child.end_of() is None:
                self._watch(self._child)
            else:
                self._finish(self._child)
        except OSError as error:
            self._fail(str(error), lacks_space=error.errno in output.NO_ROOM_ERRNOS)

    def close(self) -> None:
        """End a running backup, and remove its unfinished file."""
        if self._child is None:
            return
        self._child.signal(signal.SIGINT)
        self._child.ends_within(STOP_TIMEOUT_SECONDS)
        self._child = None
        with suppress(OSError):  # A broken disk for backups must not end the supervisor.
            output.remove_dead_drafts(self._directory)

    def _start_if_due(self) -> None:
        if time.monotonic() < self._next_poll_at:
            return
        if Record(self._layout.data).is_running():  # The command would only take memory while it waits for the lock.
            return
        self._next_poll_at = time.monotonic() + POLL_SECONDS
        if self._is_due():
            self._start()

    def _is_due(self) -> bool:
        zone = _time_zone_if_backed_up(self._layout)
        if zone is None:
            return False
        now = datetime.now(zone)
        midnight = (now - NIGHT).replace(hour=0, minute=0, second=0, microsecond=0)
        last_night = midnight + NIGHT
        archives = retention.archives(self._directory)
        written_times = [archive.stat().st_mtime for archive in archives]
        # Times in the future do not count, or a clock that was set back would suspend the backups, or repeat them for ever.
        if not any(last_night.timestamp() <= written_at <= now.timestamp() for written_at in written_times):
            return True
        set_up = set_up_at(self._layout.data)
        has_newer = any(set_up <= retention.began_at(archive) <= now.timestamp() for archive in archives)
        return 0 < set_up <= now.timestamp() and not has_newer

    def _start(self) -> None:
        self._log_path.parent.mkdir(exist_ok=True)
        self._log_path.write_bytes(b"")  # It keeps only the last attempt, because nothing rotates it under Compose.
        self._directory.mkdir(mode=0o700, exist_ok=True)
        output.remove_dead_drafts(self._directory)
        if retention.room_bytes(self._directory) <= 0:
            self._fail_for_room()
            return
        self._new_archive = self._directory / time.strftime(f"{retention.STEM}.zip", time.gmtime())
        data = self._layout.data
        command = (sys.executable, "-P", "-m", "board_cli", "backup", str(self._new_archive), "--nightly", "--data", str(data))
        spec = ProcessSpec("backup", command, data, dict(os.environ), stage=0, port=0)
        self._child = Child(spec, self._log_path)
        self._child.start()

    def _watch(self, child: Child) -> None:
        # The command checks the room before each write. But while it stalls, the board may need what its unfinished file takes.
        if retention.room_bytes(self._directory) < 0:
            self._fail_for_room()
        elif time.monotonic() - child.started_at > DEADLINE_HOURS * 3600:
            self._fail(f"it was stopped after {DEADLINE_HOURS} hours; check that its disk and the uploads' storage respond")

    def _finish(self, child: Child) -> None:
        self.close()
        assert child.process is not None
        match child.process.returncode:
            case 0:
                retention.delete_replaced_by(self._new_archive)
            case exit_status.INCOMPLETE:
                incomplete = self._new_archive.with_suffix(retention.INCOMPLETE_SUFFIX)
                self._new_archive.rename(incomplete)
                retention.delete_replaced_by(incomplete)
            case exit_status.NO_ROOM:
                self._fail_for_room()
            case _:
                self._fail(f"its command has ended ({child.end_of()})")

    def _fail_for_room(self) -> None:
        self._fail(f"the disk of {self._directory} is too full", lacks_space=True)

    def _fail(self, cause: str, *, lacks_space: bool = False) -> None:
        """End the attempt, and tell staff: /mod/system and `board status` show the note, and refer to the log for the cause."""
        self.close()  # This comes first, because the note may need the room of the unfinished file.
        self._next_poll_at = time.monotonic() + RETRY_SECONDS
        note_failed_backup(self._layout.data, lacks_space=lacks_space)
        with suppress(OSError), self._log_path.open("a", encoding="utf-8", errors="replace") as log:
            log.write(f"{time.strftime('%Y-%m-%dT%H:%M:%S%z')} the nightly backup has failed: {cause}\n")


def _checked_directory(setting: str, data: Path) -> Path:
    """Return the directory that BOARD_BACKUPS names. Raises CliError if it is relative, or if backups would contain backups."""
    directory = Path(setting)
    backed_up = [(data / name).resolve() for name in ("uploads", "keys")]
    is_backed_up = any(directory.resolve().is_relative_to(parent) for parent in backed_up)
    if is_backed_up or not directory.is_absolute():
        raise CliError(f"BOARD_BACKUPS={setting!r} is not allowed: off, or an absolute path outside the uploads and keys")
    return directory


def _time_zone_if_backed_up(layout: Layout) -> ZoneInfo | None:
    """Ask web, since staff choose the mode and the time zone. Return None for a learner's local board, or without an answer."""
    address = urlsplit(layout.url(SERVICES["web"])).netloc
    try:
        with closing(http.client.HTTPConnection(address, timeout=READY_PROBE_TIMEOUT_SECONDS)) as web:
            web.request("GET", "/v1/site")
            site = json.load(web.getresponse())
        return ZoneInfo(site["time_zone"]) if site["is_public"] or site["is_club"] else None
    except (OSError, http.client.HTTPException, ValueError, KeyError):
        return None  # If that lasts for two days, /mod/system reports an old backup.
