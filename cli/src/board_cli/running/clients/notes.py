"""Writes notes on the last backup and purge (erasure of deleted data) for the health page (`board_web.club.staff.health_notes`).

A note is a JSON file in the data directory. In Kubernetes it is a key of Valkey, because web's pods may not have that volume.
Times are seconds since the epoch. No command fails because its note cannot be written.
"""

import json
import os
import time
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Any

from board_cli.deployment.current import deployment
from board_cli.deployment.purge_record import OVERDUE_SECONDS, Record, write_json
from board_cli.terminal import Terminal

# In Kubernetes a CronJob purges, on a schedule unknown here. It is overdue after this time, as in deploy/monitoring/alerts.yml.
CRON_JOB_SECONDS = 30 * 3600
# A nightly backup that keeps failing renews its note within hours. An older note means that the backups were turned off.
FAILURE_AGE_MAX_SECONDS = 24 * 3600


def note_backup(data: Path, began_at: float, *, is_complete: bool) -> None:
    _write(data, "backup", {"at": began_at, "is_complete": is_complete})


def note_manual_backup(data: Path, began_at: float, path: Path | None, *, is_complete: bool) -> None:
    """Note a backup that the operator has made. Web offers its file, if it has one, for as long as that is unchanged."""
    note: dict[str, Any] = {"at": began_at, "is_complete": is_complete}
    if path is not None:
        with suppress(OSError):  # A script may have moved it already.
            status = path.stat()
            note |= {"path": str(path.resolve()), "size": status.st_size, "modified_ns": status.st_mtime_ns}
    _write(data, "manual-backup", note)


def set_up_at(data: Path) -> float:
    """Return when staff last advanced the set-up, or 0. Web writes this note (`board_web.base.site.set_up_note`)."""
    try:
        return (data / "notes" / "set-up").stat().st_mtime
    except OSError:
        return 0.0


def note_failed_backup(data: Path, *, lacks_space: bool) -> None:
    _write(data, "failed-backup", {"at": time.time(), "lacks_space": lacks_space})


def failed_backup_line(data: Path) -> str | None:
    """Return a line for `status` if the nightly backup has failed, and no backup has succeeded since."""
    failure = _read(data, "failed-backup")
    if failure is None or not 0 <= time.time() - failure["at"] <= FAILURE_AGE_MAX_SECONDS:
        return None
    success = _read(data, "backup")
    if success is not None and failure["at"] <= success["at"] <= time.time():
        return None
    if failure.get("lacks_space"):
        advice = "its disk is too full; free some space, or set BOARD_BACKUPS to a directory on another disk"
    else:
        advice = f"{data / 'log/backup.log'} has the cause"
    failed_at = datetime.fromtimestamp(failure["at"]).astimezone().isoformat(timespec="seconds")
    return f"backup: the nightly one failed at {failed_at}, and is tried again after three hours: {advice}"


def show_purge_on_health_page(data: Path) -> None:
    """Write the purge's note, after its schedule has changed or an attempt has ended. `overdue_at` is None if it is off."""
    record = Record(data)
    history, due_at = record.history(), record.due_at()
    overdue_at = None if due_at is None else due_at + OVERDUE_SECONDS
    if deployment().purge_scheduler is not None:
        overdue_at = time.time() + CRON_JOB_SECONDS
    failed_at = history.tried_at if history.failures else 0
    _write(data, "purge", {"erased_until": history.erased_until, "failed_at": failed_at, "overdue_at": overdue_at})


def _read(data: Path, name: str) -> dict[str, Any] | None:
    """Return a backup's note from the data directory, or None if it is missing or damaged."""
    try:
        note = json.loads((data / "notes" / f"{name}.json").read_bytes())
        return {**note, "at": float(note["at"])}
    except (OSError, ValueError, TypeError, KeyError):
        return None


def _write(data: Path, name: str, note: dict[str, Any]) -> None:
    try:
        if deployment().shares_data_directory:
            write_json(data / "notes" / f"{name}.json", note)
        else:
            _write_to_valkey(name, note)
    except OSError as error:
        Terminal(stderr=True).say(f"warning: /mod/system will not show this {name}: {error}")


def _write_to_valkey(name: str, note: dict[str, Any]) -> None:
    """Raises OSError if Valkey fails. The imports are here because the supervisor loads this module, and needs neither."""
    from redis import RedisError  # noqa: PLC0415 - see above
    from servicekit.runtime.valkey_names import UPKEEP_NOTE  # noqa: PLC0415 - see above

    from board_cli.running.clients import valkey  # noqa: PLC0415 - see above

    try:
        url, password_file = valkey.server_urls(os.environ["VALKEY_URL"])[0], os.environ.get("VALKEY_PASSWORD_FILE", "")
        with valkey.connect(url, password_file, valkey.TIMEOUT_SECONDS) as client:
            client.set(UPKEEP_NOTE.format(name=name), json.dumps(note))
    except RedisError as error:
        raise OSError(str(error)) from error
