"""`./board delete-account NAME`: delete an account with everything that the person wrote. In a terminal it asks first."""

import argparse
import sys

from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.accounts_service import manage
from board_cli.terminal import Terminal, confirms


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    question = f"Delete {arguments.name} with all posts, comments and likes?"
    if sys.stdin.isatty() and not arguments.yes and not confirms(question):
        raise CliError("nothing was deleted")
    terminal = Terminal()
    terminal.say(manage(layout, "delete_account", f"--reason={arguments.reason}", "--", arguments.name).strip())
    terminal.say(f"the next purge erases the last copies from the disk; {PROGRAM} purge does it now")
    return 0
