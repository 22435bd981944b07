"""Runs the management commands that write into a checkout. They need no running board, and open no data."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from urllib.parse import quote

from board_cli.deployment.board_config import KAFKA_CONFIG
from board_cli.deployment.inherited import inherited
from board_cli.services import ROOT, Service


def manage_without_board(service: Service, arguments: Sequence[str]) -> int:
    """Run the service's manage.py on an empty database, and return its exit status."""
    env = inherited()
    env.pop(KAFKA_CONFIG, None)  # In a container, the checkout's owner may not read that file.
    # In a container, this makes Django read and write the checkout, and not the image's copy of the code.
    sources = [service.directory / "src", *ROOT.glob("libs/*/src")]
    env["PYTHONPATH"] = os.pathsep.join(map(str, sources))
    with tempfile.TemporaryDirectory() as directory:
        env["DATABASE_URL"] = f"sqlite:///{quote(directory)}/empty.sqlite3"
        # Django may ask questions, such as for the default of a new field, so it gets the terminal.
        return subprocess.run([sys.executable, "manage.py", *arguments], cwd=service.directory, env=env, check=False).returncode
