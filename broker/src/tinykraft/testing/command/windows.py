"""Does the work of `supervisor` on Windows, which cannot fork. The command runs the cluster itself, on a thread.

If it is killed, the nodes die with it (`testing.children`), and a second process, which runs this module, removes the directory.
"""

import os
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

from tinykraft.cli.options import STOP_SIGNALS
from tinykraft.cli.streams import Input
from tinykraft.testing import children
from tinykraft.testing.command.supervisor import EMPTY_INPUT, POLL_S, STDIN, Start, remove_directory, say

assert sys.platform == "win32"


def supervise(start: Start, *, watch_stdin: bool) -> NoReturn:
    """Call `start`, wait for the end, and exit without waiting for the cluster's threads."""
    reasons: list[str] = []
    for number in STOP_SIGNALS:
        signal.signal(number, lambda number, _: reasons.append(f"it got {signal.Signals(number).name}"))
    directory = Path(tempfile.mkdtemp(prefix="tinykraft-test-cluster-")).absolute()
    # With a hidden console of its own, the second process gets no Ctrl-C, and survives when the user's console is closed.
    flags = subprocess.CREATE_NO_WINDOW
    command = [sys.executable, "-P", "-m", __name__, str(directory)]
    _remover = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=sys.stdout, cwd=directory.parent, creationflags=flags)
    stdin = Input(STDIN if watch_stdin else os.pipe()[0])  # A pipe whose other end stays open never ends.
    only_start = stdin.read(POLL_S) == b""
    started = ThreadPoolExecutor().submit(start, directory)
    while not reasons:
        if started.done() and (only_start or not started.result()):
            break  # Starting was all that was asked for, or it has failed.
        if only_start:
            wait([started], POLL_S)
        elif stdin.read(POLL_S) == b"":
            reasons.append("its standard input was closed")
    children.kill_all()
    with suppress(OSError):  # If a node is just being started, the second process finishes this.
        remove_directory(directory)
    has_succeeded = bool(reasons) or started.result()
    if has_succeeded:
        reason = reasons[0] if reasons else EMPTY_INPUT
        say(f"ended, because {reason}")
    os._exit(0 if has_succeeded else 1)


if __name__ == "__main__":
    sys.stdin.read()  # Returns when the command has ended.
    remove_directory(Path(sys.argv[1]))
