"""`./board invite`: a link with which people can sign up, alone on standard output."""

import argparse

from board_cli.clients.people import manage
from board_cli.deployment.state import require_running


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    options = [f"--days={arguments.days}", f"--note={arguments.note}", *(["--staff"] if arguments.staff else [])]
    if arguments.uses != 1:
        options.append(f"--uses={arguments.uses}")
    print(manage(layout, "invite", *options).strip())  # noqa: T201 - a terminal's width must not break it
    return 0
