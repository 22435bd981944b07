"""The program that `BrokerProcess` runs: `tinykraft start` with fault injection and a disk that a test can declare full.

Its arguments are the flag file that says whether the disk is full (`Switch`), the parent's process id, optionally the directory
of the injected faults, and then the arguments of `tinykraft start`. Further `--override` values come from the environment
variable `SETTINGS_VARIABLE`. The program exits when its parent does.
"""

import asyncio
import json
import logging
import os
import signal
import sys
import threading
import time
from pathlib import Path

from tinykraft.cli.fast_imports import fast_imports

with fast_imports():  # Pauses garbage collection, to start faster.
    from tinykraft.cli.commands.node import start
    from tinykraft.cli.streams import Input
    from tinykraft.clock.randomness import Randomness
    from tinykraft.clock.real import RealClock
    from tinykraft.network.real import RealNetwork
    from tinykraft.node.broker import World
    from tinykraft.testing.disk import FillableStorage, Switch
    from tinykraft.testing.faults.interceptor import Interceptor
    from tinykraft.testing.settings import SETTINGS_VARIABLE

PARENT_POLL_S = 0.2
log = logging.getLogger("tinykraft.testing")


def main(argv: list[str]) -> int:
    switch, parent = Switch(argv[0]), int(argv[1])
    faults, arguments = Path(argv[0]).with_name("faults"), argv[2:]
    if arguments and not arguments[0].startswith("-") and not Path(arguments[0]).is_file():
        faults = Path(arguments.pop(0))  # Neither an option nor a properties file, so it is the faults directory.
    threading.Thread(target=_end_with, args=(parent,), name="parent", daemon=True).start()

    def world(loop: asyncio.AbstractEventLoop) -> World:  # The broker's clock, randomness, disk, network and request hook.
        storage = FillableStorage(loop.call_soon_threadsafe, switch)
        return World(RealClock(loop), Randomness(), storage, RealNetwork(loop), Interceptor(faults))

    overrides = [f"--override={setting}" for setting in json.loads(os.environ.get(SETTINGS_VARIABLE, "[]"))]
    return start.main([*arguments, *overrides], world)


def _end_with(parent: int) -> None:
    """Exit as soon as the process `parent` has ended, however it ended.

    Polling the parent's id works on every system. A pipe would stay open in other children that the parent has forked, and
    Linux's PR_SET_PDEATHSIG fires when the parent's thread ends.
    """
    if sys.platform == "win32":  # The parent's id never changes there. It closes the standard input in place of SIGTERM.
        Input(0).read(None)
        signal.raise_signal(signal.SIGTERM)
    else:
        while os.getppid() == parent:
            time.sleep(PARENT_POLL_S)
        log.warning("process %s, which started this broker, has ended; stopping the broker", parent)
        os._exit(1)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
