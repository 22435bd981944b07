"""A periodic Celery job for the tests, which appends a line to the file SAMPLE_NOTES. With SAMPLE_SLOW it then sleeps."""

import os
import time
from pathlib import Path

from celery import shared_task


@shared_task
def note() -> None:
    with Path(os.environ["SAMPLE_NOTES"]).open("a", encoding="utf-8") as file:
        file.write("noted\n")
    if "SAMPLE_SLOW" in os.environ:
        time.sleep(600)
