"""The entry point of the container `board` in docker-compose.dev.yml: chooses the user, and then runs the command.

The board's volumes belong to the user `board`, and the checkout to the learner. The owner is read from the mount, because under
rootless Docker and Docker Desktop it differs from what `id` prints on the host.
"""

import os
import pwd
import sys
from collections.abc import Sequence

from board_cli.running.processes.offline import manage_without_board
from board_cli.services import ROOT, SERVICES

WRITING_COMMANDS = ("new-service", "makemigrations", "compose")
WRITING_MANAGEMENT_COMMANDS = ("makemigrations", "squashmigrations", "messages")
UNREADABLE = "board: the container may not read your checkout; allow it with: chmod o+x . && chmod -R o+rX cli libs services"


def become(user_id: int, group_id: int) -> None:
    if os.getuid() != 0:  # `docker compose run --user` has chosen already.
        return
    os.setgroups([])
    os.setgid(group_id)
    os.setuid(user_id)
    os.environ["HOME"] = "/home/board"  # libpq fails if it may not look into the home directory.


def main(words: Sequence[str]) -> None:
    checkout = ROOT.stat()
    match words:
        case ["manage", name, command, *options] if name in SERVICES and command in WRITING_MANAGEMENT_COMMANDS:
            become(checkout.st_uid, checkout.st_gid)
            sys.exit(manage_without_board(SERVICES[name], [command, *options]))
        case [command, *_] if command in WRITING_COMMANDS:
            become(checkout.st_uid, checkout.st_gid)
        case _:
            board = pwd.getpwnam("board")
            become(board.pw_uid, board.pw_gid)
            if not os.access(__file__, os.R_OK):  # Python would silently fall back to the image's code.
                sys.exit(UNREADABLE)
    os.execv(sys.executable, [sys.executable, "-m", "board_cli", *words])


if __name__ == "__main__":
    main(sys.argv[1:] or ["--help"])
