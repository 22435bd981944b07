"""`./board dev SERVICE [worker|jobs]`: run one process in this terminal, in debug mode, in place of the supervised one.

The supervisor keeps its own process stopped while this one holds a file lock, which ends with the process, even if it is killed.
"""

import argparse
import os
import signal
import threading
import time

from board_cli.deployment import debugging, lock, memory
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import running_state
from board_cli.errors import CliError
from board_cli.running.clients import supervisor
from board_cli.running.processes import foreground
from board_cli.terminal import Terminal

POLL_SECONDS = 0.5


def run(arguments: argparse.Namespace) -> int:
    layout = supervisor.require_ready(arguments.data)
    wanted = arguments.service if arguments.part == "server" else f"{arguments.service}-{arguments.part}"
    name = supervisor.process_names(layout, [wanted])[0]
    foreground.service_named(name.split()[0])  # Brokers and Valkey are processes too.
    supervisor.adopt_settings(layout)
    debugging.turn_on(layout, "dev")
    try:
        held = lock.take(layout.paths.dev_lock_file(name))
    except lock.Held as other:
        raise CliError(f"{name} already runs in another terminal (process {other.pid}); end that first") from None
    try:
        supervisor.request(layout, supervisor.Action.DEV, [name])
        supervisor.wait_for(layout, name, "dev")
        if layout.low_memory:
            Terminal().say(f"board: {memory.NOTICE}")
        Terminal().say(f"board: {name} runs here, without reloading; after Ctrl-C the supervised process returns")
        threading.Thread(target=_end_with_board, args=(layout,), name="board watch", daemon=True).start()
        foreground.become(next(spec for spec in layout.processes() if spec.name == name))
    finally:
        held.release()


def _end_with_board(layout: Layout) -> None:
    """End this process when the board stops, because it would keep a port that the next start needs."""
    while (state := running_state(layout)) is not None and state.phase == "ready":
        time.sleep(POLL_SECONDS)
    Terminal().say("board: the board stops, so this process ends")
    os.kill(os.getpid(), signal.SIGTERM)
