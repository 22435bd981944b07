"""The Celery app and its one task."""

import os
from pathlib import Path

import tinykraft_celery  # noqa: F401 - it makes tinykraft:// known
from celery import Celery

app = Celery("shop")
app.config_from_object("django.conf:settings", namespace="CELERY")


@app.task(name="shop.note")
def note(text: str) -> None:
    """Leave a trace outside the disk, as a mail would."""
    with Path(os.environ["SHOP_NOTES"]).open("a") as notes:
        notes.write(f"{text}\n")
