"""Runs a blocking job, such as reading a URL, in a daemon thread beside the event loop.

The job never calls back into the loop, which polls `is_running` and reads what the job has stored.
"""

import logging
import threading
from collections.abc import Callable

log = logging.getLogger("tinykraft.network")


class BackgroundJob:
    """Runs a job, one run at a time. An error is logged unless it repeats the last one, so its text must not contain a secret."""

    def __init__(self, name: str, job: Callable[[], None]) -> None:
        self._name = name
        self._job = job
        self._thread: threading.Thread | None = None
        self._failure = ""

    @property
    def is_running(self) -> bool:
        return self._thread is not None and self._thread.is_alive()

    def start(self) -> None:
        if not self.is_running:
            self._thread = threading.Thread(target=self._run, name=self._name, daemon=True)
            self._thread.start()

    def _run(self) -> None:
        try:
            self._job()
        except Exception as error:  # noqa: BLE001 - what another server sends must not end the node
            if str(error) != self._failure:
                log.warning("failed to %s: %s", self._name, error)
            self._failure = str(error)
        else:
            self._failure = ""
