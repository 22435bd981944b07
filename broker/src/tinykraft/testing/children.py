"""Starts, stops, pauses and resumes child processes that run Python, on POSIX systems and on Windows.

Windows has no signals for that. There, a child is asked to stop by closing its standard input, and a job object kills it when its
parent ends. Pausing uses NtSuspendProcess, as psutil does, because the documented calls suspend only single threads.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from tinykraft.testing.waiting import wait_until

PAUSE_TIMEOUT_S, PAUSE_POLL_S = 2.0, 0.001

if sys.platform == "win32":
    from ctypes import WinDLL, c_uint64, c_void_p, sizeof

    EXTENDED_LIMIT_INFORMATION, KILL_ON_JOB_CLOSE = 9, 0x2000
    _kernel32, _ntdll = WinDLL("kernel32"), WinDLL("ntdll")
    _job = c_void_p(_kernel32.CreateJobObjectW(None, None))  # It is closed when this process ends, however that happens.
    _limits = (c_uint64 * (18 if sys.maxsize > 2**32 else 14))(0, 0, KILL_ON_JOB_CLOSE)  # JOBOBJECT_EXTENDED_LIMIT_INFORMATION
    _kernel32.SetInformationJobObject(_job, EXTENDED_LIMIT_INFORMATION, _limits, sizeof(_limits))

    def kill_all() -> None:
        _kernel32.TerminateJobObject(_job, 1)

    def _handle(child: Any) -> c_void_p:
        return c_void_p(child._handle)


def start_python(arguments: list[str], environment: Mapping[str, str], **options: Any) -> subprocess.Popen[str]:
    if sys.platform != "win32":
        return subprocess.Popen([sys.executable, *arguments], env=environment, text=True, **options)
    else:  # noqa: RET505 - mypy skips only a branch for another platform
        # A virtual environment's python.exe only starts the real one, so bypass it as `multiprocessing` does.
        command = [getattr(sys, "_base_executable", sys.executable), *arguments]
        environment = {**environment, "__PYVENV_LAUNCHER__": sys.executable, "PYTHONIOENCODING": "utf-8"}
        child = subprocess.Popen(command, stdin=subprocess.PIPE, env=environment, text=True, **options)
        _kernel32.AssignProcessToJobObject(_job, _handle(child))  # If this fails, the end of its input still stops the child.
        return child


def ask_to_stop(child: subprocess.Popen[str]) -> None:
    if child.stdin is None:
        child.terminate()
    else:
        child.stdin.close()


def pause(child: subprocess.Popen[str], *, was_paused: bool) -> None:
    if sys.platform != "win32":
        child.send_signal(signal.SIGSTOP)
        flags = os.WUNTRACED | os.WNOHANG  # With these, waitpid returns pid 0 until the stop, which it reports only once.
        with suppress(ChildProcessError, TimeoutError):
            wait_until(lambda: was_paused or os.waitpid(child.pid, flags)[0], "not stopped", PAUSE_TIMEOUT_S, PAUSE_POLL_S)
    elif not was_paused:  # Windows counts the suspensions.
        _ntdll.NtSuspendProcess(_handle(child))


def resume(child: subprocess.Popen[str]) -> None:
    if sys.platform != "win32":
        child.send_signal(signal.SIGCONT)
    else:
        _ntdll.NtResumeProcess(_handle(child))


def close_pipes(child: subprocess.Popen[str]) -> None:
    for pipe in filter(None, (child.stdin, child.stdout)):
        pipe.close()
