"""`./board restart NAME…`: end processes gracefully, start them with the present code, and wait until they are ready."""

import argparse

from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients import supervisor
from board_cli.running.processes.log_files import LogReader
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout = supervisor.require_ready(arguments.data)
    names = supervisor.process_names(layout, arguments.names)
    logs = {name: LogReader(layout.paths.log_file(name), tail=0) for name in names}
    supervisor.request(layout, supervisor.Action.RESTART, names)
    for name in names:
        process = supervisor.wait_for(layout, name, "ready", "restarting")  # "restarting" follows only a crash.
        if process.status != "ready":
            heading = f"{name} does not start; mend the cause, and run {PROGRAM} restart {name} again"
            raise CliError("\n    ".join([heading, *logs[name].new_lines()]))
        Terminal().say(f"{name} is ready")
    return 0
