"""Copies the progress that earlier releases kept in sessions to the accounts. The sessions stay as they are."""

import json
import zlib
from typing import Any

from django.apps.registry import Apps
from django.contrib.auth import SESSION_KEY
from django.core import signing
from django.db import migrations

from board_web.kafka.learn.sessions import KEYS, copy_to_account


def _decode(session_data: str) -> dict[str, Any]:
    """Read the format of `signing.dumps`. The signature is not checked, because a container that migrates has no secret key."""
    payload = session_data.partition(":")[0]
    try:
        data = signing.b64_decode(payload.removeprefix(".").encode())
        return dict(json.loads(zlib.decompress(data) if payload.startswith(".") else data))
    except (ValueError, zlib.error):  # Django also takes a damaged session for an empty one.
        return {}


def copy_progress(apps: Apps, _schema_editor: object) -> None:
    # Where an account's browsers differ, the session that was written last wins.
    sessions = apps.get_model("sessions", "Session").objects.order_by("-expire_date")
    for session_data in sessions.values_list("session_data", flat=True).iterator():
        session = _decode(session_data)
        if SESSION_KEY in session and any(key in session for key in KEYS):
            copy_to_account(session, int(session[SESSION_KEY]), apps)


class Migration(migrations.Migration):
    dependencies = (("learn", "0001_initial"), ("sessions", "0001_initial"))

    operations = (migrations.RunPython(copy_progress, migrations.RunPython.noop),)
