"""`./board reset-link NAME`: print a link with which a member chooses a new password."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.running.clients.accounts_service import manage
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    Terminal().say(manage(layout, "reset_link", "--", arguments.name).strip())
    Terminal(stderr=True).say(f"send it to {arguments.name} alone: it works once, for 24 hours")
    return 0
