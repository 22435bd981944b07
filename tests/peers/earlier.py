"""An earlier commit of this repository: its files, and its broker for `tinykraft.testing.Cluster` to start instead of today's."""

import os
import subprocess
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from unittest import mock

from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.testing.settings import RECORD_VALIDATION, SETTINGS_VARIABLE, STRICT_REQUESTS

ROOT = Path(__file__).resolve().parents[2]
SOURCES = ("broker/src", "libs/wire/src")
# In place of the earlier commit's program for tests, which takes its settings in another way than today's `Cluster` gives them.
START = f"""
import json, os, sys
from tinykraft.cli import main

# The earliest releases refuse a setting that they do not know.
unknown = {(RECORD_VALIDATION, STRICT_REQUESTS, *map("=".join, WITHOUT_FSYNC.items()))}
settings = [setting for setting in json.loads(os.environ["{SETTINGS_VARIABLE}"]) if not setting.startswith(unknown)]
sys.exit(main.main(["start", *(f"--override={{setting}}" for setting in settings)]))
"""
Earlier = Callable[[], AbstractContextManager[object]]


def export(commit: str, directory: Path, *paths: str) -> None:
    """Write the commit's files into the directory: all of them, or only those below these paths."""
    archive = subprocess.run(["git", "archive", commit, *paths], cwd=ROOT, capture_output=True, timeout=60, check=True).stdout
    subprocess.run(["tar", "-x", "-C", directory], input=archive, timeout=60, check=True)


def unpack(commit: str, directory: Path) -> Earlier:
    """Unpack the commit, and return a function. Brokers that are started within its context manager run that code.

    Raises CalledProcessError if git has no broker at that commit.
    """
    export(commit, directory, *SOURCES)
    (directory / "broker/src/tinykraft/testing/start.py").write_text(START)
    return lambda: mock.patch.dict(os.environ, PYTHONPATH=os.pathsep.join(str(directory / source) for source in SOURCES))
