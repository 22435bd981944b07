"""`./board setup-link`: print the link that creates the first staff account, and nothing else, so that scripts can use it."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.accounts_service import setup_link


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    if not (link := setup_link(layout)):
        raise CliError(f"this board has staff already; {PROGRAM} invite --staff prints a link for one more")
    print(link)  # noqa: T201 - `Terminal` would wrap the link
    return 0
