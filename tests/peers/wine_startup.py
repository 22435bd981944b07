"""Works around three defects of Debian 12's Wine 8. `wine.py` installs this file as the sitecustomize of Python for Windows.

Wine lacks CopyFile2 and parts of WMI; where those are absent, shutil and platform use older calls. And if a process is terminated
just when a select() completes, Wine's server keeps its sockets for ever, so a killed broker could not listen again. Here a test
broker therefore terminates itself when it is killed, at any point outside select(). It still closes and flushes nothing.
"""

import _winapi
import ctypes
import os
import select
import subprocess
import sys
import threading

SELECT_SECONDS_MAX = 0.2
SELF_TERMINATION_SECONDS_MAX = 5  # A paused broker cannot terminate itself.
kernel = ctypes.windll.kernel32
plain_select, plain_kill = select.select, subprocess.Popen.kill


def terminate_outside_select():
    event, is_killed, selecting = kernel.CreateEventW(None, True, False, f"kill-{os.getpid()}"), False, threading.Lock()

    def guarded_select(readers, writers, failures, timeout=None):
        while is_killed:
            threading.Event().wait()
        with selecting:
            return plain_select(
                readers, writers, failures, SELECT_SECONDS_MAX if timeout is None else min(timeout, SELECT_SECONDS_MAX)
            )

    def wait():
        nonlocal is_killed
        _winapi.WaitForSingleObject(event, _winapi.INFINITE)
        is_killed = True
        with selecting:
            _winapi.TerminateProcess(_winapi.GetCurrentProcess(), 1)

    select.select = guarded_select
    threading.Thread(target=wait, daemon=True).start()


def kill(process):
    if process.poll() is None and (event := kernel.OpenEventW(0x2, False, f"kill-{process.pid}")):  # EVENT_MODIFY_STATE
        kernel.SetEvent(event)
        kernel.CloseHandle(event)
        _winapi.WaitForSingleObject(process._handle, SELF_TERMINATION_SECONDS_MAX * 1000)
    plain_kill(process)


_winapi.__dict__.pop("CopyFile2", None)
sys.modules["_wmi"] = None
subprocess.Popen.kill = kill
if "tinykraft.testing.start" in sys.orig_argv:
    terminate_outside_select()
