"""Collects the static files into the temporary directory STATIC_ROOT, once for all processes of a server."""

import os
import shutil

from django.conf import settings
from django.core.management import call_command


class StaticFiles:
    """The directory belongs to the process that has filled it. Those that it forks afterwards only read it."""

    def __init__(self) -> None:
        self._owner_pid: int | None = None

    def collect(self) -> None:
        if self._owner_pid is None and not settings.DEBUG:  # In debug mode, `pages.source_files` serves them.
            self._owner_pid = os.getpid()
            # DRF's static files are for its browsable API, which is turned off.
            call_command("collectstatic", interactive=False, verbosity=0, ignore_patterns=["rest_framework"])

    def remove(self) -> None:
        if self._owner_pid == os.getpid():
            shutil.rmtree(settings.STATIC_ROOT, ignore_errors=True)


static_files = StaticFiles()
