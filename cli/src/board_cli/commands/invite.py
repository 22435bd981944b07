"""`./board invite`: print a link with which people can sign up. Nothing else goes to standard output, so scripts can use it."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.running.clients.accounts_service import manage


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    options = [f"--days={arguments.days}", f"--note={arguments.note}", *(["--staff"] if arguments.staff else [])]
    if arguments.uses != 1:
        options.append(f"--uses={arguments.uses}")
    print(manage(layout, "invite", *options).strip())  # noqa: T201 - `Terminal` would wrap the link
    return 0
