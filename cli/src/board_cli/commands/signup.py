"""`./board signup [open|invitation|closed]`: show or set who may sign up."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.running.clients.accounts_service import manage
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    Terminal().say(manage(layout, "signup", *([arguments.mode] if arguments.mode else [])).strip())
    return 0
