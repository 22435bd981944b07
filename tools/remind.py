"""Runs a slow step of `./board`, and says every few seconds that it goes on: remind.py WHAT COMMAND...

All of the command's output goes to standard output, and only the reminders go to standard error.
"""

import signal
import subprocess
import sys
import time

LINE_SECONDS = 5.0


def run(what: str, *command: str) -> int:
    """Return the command's exit status."""
    began = time.monotonic()
    erase_progress = "\r\033[K" if sys.stderr.isatty() else ""
    # The command inherits the launcher's lock, which is an open file descriptor.
    with subprocess.Popen(command, stderr=subprocess.STDOUT, close_fds=False) as process:
        while True:
            try:
                return process.wait(LINE_SECONDS)
            except subprocess.TimeoutExpired:
                print(f"{erase_progress}board: {what} ({time.monotonic() - began:.0f} s)", file=sys.stderr)


if __name__ == "__main__":
    # Ctrl-C reaches the command too. This process ends by the signal, without a traceback, and so the shell stops as well.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    sys.exit(run(*sys.argv[1:]))
