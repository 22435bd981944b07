"""Compiles the broker's loop over records after a checkout's first start, so that the user does not wait for it (ADR 0179).

The launcher asks for this with the file REQUEST. The brokers interpret the loop until they next start. If the compilation is
skipped or cut short, the launcher does it before the next start.
"""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from board_cli.running.processes.parenthood import die_with_parent
from board_cli.services import ROOT

REQUEST = Path(sys.prefix, ".board-compile-later")
SCRIPT = ROOT / "libs/wire/compile_walk.py"
NICENESS = 19


class LoopCompiler:
    """Runs the compiler as a child of the supervisor, at the lowest priority."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._cleanup = contextlib.ExitStack()

    def start_if_requested(self) -> None:
        with contextlib.suppress(OSError):  # Usually there is no request.
            REQUEST.unlink()
            # A compiler that is killed leaves its temporary files behind.
            temporary = self._cleanup.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
            self._process = subprocess.Popen(
                ["nice", "-n", str(NICENESS), sys.executable, "-P", SCRIPT],
                env=os.environ | {"TMPDIR": temporary},
                stdin=subprocess.DEVNULL,
                process_group=0,
                umask=0o022,  # The result is part of the checkout, which containers read as another user.
                preexec_fn=die_with_parent(),  # noqa: PLW1509 - the supervisor has only one thread
            )

    def tick(self) -> None:
        if self._process is not None and self._process.poll() is not None:
            self.close()

    def close(self) -> None:
        """Kill the script and the programs that it has started, and remove their files."""
        if self._process is not None and self._process.poll() is None:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
        self._process = None
        self._cleanup.close()
