"""Runs `./board console` for tests and benchmarks."""

import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def standalone_console(bootstrap_servers: str, *options: str) -> Iterator[tuple[str, int]]:
    """Yield the console's origin and its process id, once it serves."""
    command = [sys.executable, "-m", "board_cli", "console", "--port", "0", "--bootstrap-server", bootstrap_servers, *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            origin = re.search(r"http://[\d.:]+", process.stdout.readline())
            assert origin, "the console has not started"
            yield origin[0], process.pid
        finally:
            process.terminate()
