"""`./board stop NAME…`: end processes gracefully. They stay stopped until `./board restart`, or the board's next start."""

import argparse

from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients import supervisor
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    if not arguments.names:
        raise CliError(f"name a process, such as popular-worker; {PROGRAM} down ends the whole board")
    layout = supervisor.require_ready(arguments.data)
    names = supervisor.process_names(layout, arguments.names)
    supervisor.request(layout, supervisor.Action.STOP, names)
    for name in names:
        supervisor.wait_for(layout, name, "stopped")
        Terminal().say(f"{name} is stopped; {PROGRAM} restart {name.replace(' ', '-')} starts it")
    return 0
