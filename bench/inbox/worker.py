"""Runs `manage.py worker` of the project beside this file until it has caught up on a topic, and checks its rows."""

import json
import os
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
import uuid
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from bench.broker.measurements import TIMEOUT_SECONDS
from bench.harness.brokers import STOP_TIMEOUT_SECONDS, Broker

MANAGE = (sys.executable, str(Path(__file__).with_name("project") / "manage.py"))
DATABASE = "shop.db"
POLL_SECONDS = 0.2  # The rows have their own times, so rare polls cost no precision and leave the CPU to the worker.
LOG_CHARACTERS_MAX = 2000


class Project:
    """The project on one broker. It migrates a database in `directory`, of which each worker gets a copy."""

    def __init__(self, broker: Broker, directory: Path) -> None:
        self._broker, self._directory = broker, directory
        # The checks import the consumers, which need the topic that only a worker is given.
        command = [*MANAGE, "migrate", "--run-syncdb", "--skip-checks", "--verbosity=0"]
        subprocess.run(command, cwd=directory, env=self._environment(), check=True, timeout=TIMEOUT_SECONDS)

    def catch_up(self, topic: str, events: int, *, in_batches: bool) -> float:
        """Read the topic in a new group, and return the seconds from the first handled event to the last.

        Raises RuntimeError unless each event was handled exactly once.
        """
        environment = self._environment(SHOP_TOPIC=topic, INBOX_GROUP=f"bench-{uuid.uuid4().hex}", INBOX_IN_BATCHES=in_batches)
        with tempfile.TemporaryDirectory(dir=self._directory) as directory:
            database, log = shutil.copy(self._directory / DATABASE, directory), Path(directory, "log")
            with log.open("wb") as output:
                worker = subprocess.Popen([*MANAGE, "worker"], cwd=directory, env=environment, stdout=output, stderr=output)
            with closing(sqlite3.connect(database, timeout=TIMEOUT_SECONDS)) as connection:
                try:
                    _wait_for_rows(connection, events, worker)
                finally:
                    _stop(worker)
                rows = connection.execute('SELECT "order", handled_at FROM shop_parcel ORDER BY id').fetchall()
            if problem := miscount([order for order, _ in rows], events):
                raise RuntimeError(f"{self._broker.name}, {topic}: {problem}\n{log.read_text('utf-8')[-LOG_CHARACTERS_MAX:]}")
        return rows[-1][1] - rows[0][1]

    def _environment(self, **settings: object) -> dict[str, str]:
        return os.environ | {"SHOP_SETTINGS": json.dumps({"KAFKA_BOOTSTRAP_SERVERS": self._broker.bootstrap_servers, **settings})}


def miscount(handled: Sequence[int], events: int) -> str | None:
    """Describe how the numbers of the handled events differ from each of `range(events)` once, or return None."""
    found, expected = Counter(handled), Counter(range(events))
    if found == expected:
        return None
    return f"of {events} events, {(expected - found).total()} are missing and {(found - expected).total()} repeated"


def _wait_for_rows(connection: sqlite3.Connection, count: int, worker: subprocess.Popen[bytes]) -> None:
    """Also return if the worker has ended or the time is up. The caller then reports what is missing."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while worker.poll() is None and time.monotonic() < deadline:
        if connection.execute("SELECT count(*) FROM shop_parcel").fetchall()[0][0] >= count:
            return
        time.sleep(POLL_SECONDS)


def _stop(worker: subprocess.Popen[bytes]) -> None:
    worker.terminate()
    try:
        worker.wait(STOP_TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired:
        worker.kill()
        worker.wait()
