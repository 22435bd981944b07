"""Stops a child process as its user would: with a signal, or on Windows with Ctrl-C, which reaches a whole console."""

import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

if sys.platform == "win32":
    import _winapi

WINDOWS = sys.platform == "win32"
# Options of Popen for a child that will be interrupted. On Windows it gets a hidden console of its own.
OWN_CONSOLE: dict[str, Any] = {"creationflags": getattr(subprocess, "CREATE_NO_WINDOW", 0)}
STOP = signal.SIGINT if WINDOWS else signal.SIGTERM
SIGNALS = [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.skipif(WINDOWS, reason="Windows cannot send SIGTERM"))]
PRESS_CTRL_C = """
import ctypes, sys
kernel32 = ctypes.windll.kernel32
kernel32.FreeConsole()
if not (kernel32.AttachConsole(int(sys.argv[1])) and kernel32.SetConsoleCtrlHandler(None, True)):
    raise ctypes.WinError()
if not kernel32.GenerateConsoleCtrlEvent(0, 0):
    raise ctypes.WinError()
"""


def interrupt(process: "subprocess.Popen[Any]", number: int = STOP) -> None:
    """Send a signal to a child that was started with OWN_CONSOLE."""
    if WINDOWS:
        assert number == signal.SIGINT
        subprocess.run([sys.executable, "-c", PRESS_CTRL_C, str(process.pid)], check=True, timeout=60)
    else:
        process.send_signal(number)


def is_running(pid: int) -> bool:
    """Return whether a process exists, on Linux or Windows."""
    if sys.platform == "win32":
        synchronize = 0x100000
        try:
            handle = _winapi.OpenProcess(synchronize, False, pid)
        except OSError:
            return False
        try:
            return _winapi.WaitForSingleObject(handle, 0) == _winapi.WAIT_TIMEOUT
        finally:
            _winapi.CloseHandle(handle)
    return Path(f"/proc/{pid}").exists()
