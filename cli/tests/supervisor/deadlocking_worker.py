"""A real `manage.py worker` for fake_board.py: `python deadlocking_worker.py PORT PIDS_FILE`.

Its one component waits for a file in the working directory. After `deadlock`, it blocks in C code with the GIL held, as
librdkafka can. After `breakpoint`, it stands in pdb.
"""

import ctypes
import os
import pdb
import sys
from pathlib import Path

from servicekit.runtime import command_line
from servicekit.worker import processes

# This module is also the project's settings.
SERVICE, INSTALLED_APPS = "deadlocking", ["servicekit"]


def deadlock_with_the_gil():
    libc = ctypes.PyDLL(None)  # Unlike CDLL, it keeps the GIL during a call.
    mutex = ctypes.create_string_buffer(128)
    libc.pthread_mutex_init(mutex, None)
    libc.pthread_mutex_lock(mutex)
    libc.pthread_mutex_lock(mutex)


class Component:
    name = "component"

    def problem(self):
        return None

    def run(self, stop):
        while not stop.wait(0.05):
            if Path("deadlock").exists():
                Path("deadlock").unlink()
                deadlock_with_the_gil()
            if Path("breakpoint").exists():
                keyboard, _ = os.pipe()
                pdb.Pdb(stdin=os.fdopen(keyboard), stdout=sys.stderr, nosigint=True).set_trace()


if __name__ == "__main__":
    port, pids = sys.argv[1:]
    with Path(pids).open("a") as file:
        file.write(f"{os.getpid()}\n")
    processes.make_worker = lambda groups: processes.Worker([Component()])
    sys.argv = ["manage.py", "worker", "--health-port", port]
    command_line.main("deadlocking_worker")
