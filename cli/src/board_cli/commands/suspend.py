"""`./board suspend NAME --reason TEXT [--days N]`: suspend an account, or end its suspension with `--lift`."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.running.clients.accounts_service import manage
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    options = [f"--reason={arguments.reason}", *(["--lift"] if arguments.lift else [])]
    options += [] if arguments.days is None else [f"--days={arguments.days}"]
    Terminal().say(manage(layout, "suspend", *options, "--", arguments.name).strip())
    return 0
