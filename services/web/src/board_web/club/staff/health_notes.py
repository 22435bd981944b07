"""Health checks for the staff's system page: the last backup, the last purge of deleted content, and free disk space.

The backup and purge commands record their results as small JSON "notes" (`board_cli.running.clients.notes`): in the data
directory, or under Kubernetes (HELM_RELEASE) in Valkey. Each check returns a `Finding`: a state, a text, advice, and a shell
command to run.
"""

import json
import logging
import shutil
import time
from datetime import datetime
from pathlib import Path
from typing import Any

from django.conf import settings
from django.template.defaultfilters import filesizeformat
from django.utils import timezone
from django.utils.translation import gettext as _
from redis import RedisError
from servicekit.runtime.valkey import client_for
from servicekit.runtime.valkey_errors import log_unless_outage
from servicekit.runtime.valkey_names import UPKEEP_NOTE

from board_web.base.deployment import board_command
from board_web.base.site import set_up_note
from board_web.club.staff.health_findings import Finding, State

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 1.0
BACKUP_AGE_MAX_SECONDS = 2 * 24 * 3600  # Two days allow a nightly backup to fail once. The message mentions this duration.
SET_UP_BACKUP_SECONDS = 15 * 60  # The board makes a backup by itself within this time after a step of the set-up.
FREE_SHARE_MIN, FREE_BYTES_MIN = 0.1, 5 << 30  # A disk is nearly full when the free space is below both 10 % and 5 GiB.


def read_note(name: str) -> dict[str, Any]:
    """Return a note, or an empty dictionary if it is missing or unreadable."""
    try:
        if settings.HELM_RELEASE:
            with client_for(settings.VALKEY_URL, TIMEOUT_SECONDS) as client:
                content: Any = client.get(UPKEEP_NOTE.format(name=name))
        else:
            content = Path(settings.DATA_DIRECTORY, "notes", f"{name}.json").read_bytes() if settings.DATA_DIRECTORY else None
        return dict(json.loads(content))
    except RedisError as error:
        log_unless_outage(log, "Valkey has refused to read a note", error)  # Staff need this page most when something is wrong.
        return {}
    except (OSError, ValueError, TypeError):
        return {}


def _read(name: str, *fields: str) -> list[Any] | None:
    """Return these numeric fields of a note, or None if it is missing or unreadable."""
    note = read_note(name)
    try:
        return [float(note[field] or 0) for field in fields]
    except (ValueError, TypeError, KeyError):
        return None


def shown(moment: float) -> dict[str, str]:
    return {"time": datetime.fromtimestamp(moment, timezone.get_current_timezone()).strftime("%Y-%m-%d %H:%M %Z")}


def backup_command() -> str:
    if settings.HELM_RELEASE or settings.COMPOSE_BROKERS:  # In a container, stream the archive out; -T turns the terminal off.
        return f"(umask 077; {board_command().replace(' --rm ', ' --rm -T ')} backup - > board-$(date +%F).zip)"
    return f"{board_command('backup')} ~/board-$(date +%F).zip"


def manual_backup_at() -> float:
    """Return the Unix time of the last backup that the operator has made, or 0."""
    (at,) = _read("manual-backup", "at") or (0,)
    return float(at)


def backup() -> Finding:
    command = backup_command()
    advice = _("Make one with this command, and keep the file on another machine. The manual shows how to do that every night.")
    note = _read("backup", "at", "is_complete")
    failed_at, lacks_space = _read("failed-backup", "at", "lacks_space") or (0, False)
    if failed_at > (note[0] if note else 0):
        text = _("The nightly backup failed at %(time)s. It is tried again after three hours.") % shown(failed_at)
        advice = _("Check that its folder is writable, and read log/backup.log. This command makes one elsewhere:")
        too_full = _("Its disk is too full. Free some space, or set BOARD_BACKUPS to a folder on another disk.")
        return Finding(State.NEEDS_ATTENTION, text, too_full if lacks_space else advice, "" if lacks_space else command)
    if note is None:
        # Only a data directory keeps notes permanently, so elsewhere a missing note proves nothing.
        state = State.NEEDS_ATTENTION if settings.DATA_DIRECTORY and not settings.HELM_RELEASE else State.UNKNOWN
        return Finding(state, _("No backup is on record."), advice, command)
    at, is_complete = note
    if time.time() - at > BACKUP_AGE_MAX_SECONDS:
        text = _("The last backup is more than two days old: %(time)s.") % shown(at)
        return Finding(State.NEEDS_ATTENTION, text, advice, command)
    if at < (set_up_at := set_up_note.moment()):
        state = State.UNKNOWN if time.time() - set_up_at < SET_UP_BACKUP_SECONDS else State.NEEDS_ATTENTION
        return Finding(state, _("The last backup is older than the board’s set-up: %(time)s.") % shown(at), advice, command)
    if not is_complete:
        text = _("The backup of %(time)s lacks pictures or files that the board has lost.") % shown(at)
        advice = _("Keep your older backups, which may have them. This command names the files:")
        return Finding(State.NEEDS_ATTENTION, text, advice, board_command("verify"))
    return Finding(State.WELL, _("The last backup was made at %(time)s.") % shown(at))


def purge() -> Finding:
    advice, command = _("This command erases it now, or says why it cannot:"), board_command("purge")
    if (note := _read("purge", "erased_until", "failed_at", "overdue_at")) is None:
        return Finding(State.UNKNOWN, _("It is not known when deleted content was last erased."), advice, command)
    erased_until, failed_at, overdue_at = note  # Unix times; 0 where there is none.
    if failed_at:
        text = _("The purge failed at %(time)s, so deleted content may still be on the disk.") % shown(failed_at)
    elif not overdue_at:
        text = _("The regular purge is turned off, so deleted content stays on the disk.")
    elif overdue_at < time.time():
        text = _("The purge is overdue since %(time)s, so deleted content may still be on the disk.") % shown(overdue_at)
    elif erased_until:
        return Finding(State.WELL, _("What was deleted before %(time)s is erased from the disk.") % shown(erased_until))
    else:
        return Finding(State.WELL, _("The first purge, which erases deleted content from the disk, is not due yet."))
    return Finding(State.NEEDS_ATTENTION, text, advice, command)


def disk() -> Finding:
    elsewhere = _("Check the disks with the tools of your hosting provider.")
    try:
        usage = shutil.disk_usage(settings.DATA_DIRECTORY)  # An empty path names no directory, so it fails too.
    except OSError:
        return Finding(State.UNKNOWN, _("The free space cannot be measured from here."), elsewhere)
    text = _("%(free)s of %(total)s are free.") % {"free": filesizeformat(usage.free), "total": filesizeformat(usage.total)}
    if settings.HELM_RELEASE:
        text += " " + _("This is the disk for pictures and files; the other disks are not measured.")
    if usage.free < min(usage.total * FREE_SHARE_MIN, FREE_BYTES_MIN):
        advice = _("Move old backups elsewhere, or enlarge the disk. When it is full, nobody can write.")
        return Finding(State.NEEDS_ATTENTION, text, advice)
    return Finding(State.WELL, text)
