"""`./board staff NAME`: give an account staff rights, to moderate and to start drills on the pages. `--revoke` undoes it."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.running.clients.accounts_service import manage
from board_cli.running.clients.people import make_staff, revoke_staff
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    if arguments.remove_second_factor or arguments.backups:
        Terminal().say(manage(layout, "staff", f"--second-factor={arguments.backups or 'remove'}", "--", arguments.name).strip())
    elif arguments.revoke:
        revoke_staff(layout, arguments.name)
        Terminal().say(f"{arguments.name} is not staff now")
    else:
        make_staff(layout, arguments.name)
        Terminal().say(f"{arguments.name} is staff now")
    return 0
