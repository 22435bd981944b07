"""Runs a real Varnish without any configuration in front of a board, on 127.0.0.1 only."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import requests
from board_cli.deployment.ports import HOST
from tinykraft.testing.ports import free_ports
from waiting import TIMEOUT_SECONDS, wait_until

PROGRAM = shutil.which("varnishd", path=os.pathsep.join([*os.get_exec_path(), "/usr/sbin"]))


@contextlib.contextmanager
def varnish(directory: Path, board_url: str) -> Iterator[str]:
    """Run the cache during the block, and yield its address."""
    (port,) = free_ports(1)
    url = f"http://{HOST}:{port}"

    def answers() -> bool:
        assert process.poll() is None, "Varnish has exited; see its output"
        try:
            return requests.get(f"{url}/livez", timeout=TIMEOUT_SECONDS).ok
        except requests.ConnectionError:
            return False

    # It opens no management port, and stays the current user, who alone may enter the directory.
    options = ["-F", "-T", "none", "-j", "none", "-n", str(directory / "varnish")]
    addresses = ["-a", f"{HOST}:{port}", "-b", urlsplit(board_url).netloc]
    process = subprocess.Popen([str(PROGRAM), *options, *addresses], stdin=subprocess.DEVNULL)
    try:
        wait_until(answers, "Varnish to answer")
        yield url
    finally:
        process.terminate()  # Unlike SIGKILL, this also ends its child.
        process.wait()
