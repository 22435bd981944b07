"""`./board import`: web converts the archives into records, the services article and comment add those, and web notes that."""

import argparse
import shutil
import sys
import time
from contextlib import ExitStack, closing

from board_cli.clients.api import Board, NoResponse, Refused
from board_cli.commands.seed import wait_shown
from board_cli.deployment import lock
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.services import SERVICES
from board_cli.terminal import Terminal
from board_cli.upkeep.republishing import follow


def run(arguments: argparse.Namespace) -> int:
    if missing := [path for path in arguments.files if path and not path.exists()]:
        raise CliError(f"there is no file {missing[0]}; in a container, mount it, or pipe it to the file name -")
    layout, _ = require_running(arguments.data)
    terminal, began, work = Terminal(), time.monotonic(), layout.data / "import"
    try:
        with closing(Board.of(layout)) as board, terminal.progress() as progress, ExitStack() as cleanup:
            if arguments.board not in (boards := board.boards()):
                raise CliError(f"--board: there is no board {arguments.board!r}; there are {', '.join(boards)}")
            cleanup.callback(lock.take(layout.data / "import.lock").release)
            work.mkdir(mode=0o700, exist_ok=True)
            cleanup.callback(shutil.rmtree, work)
            if None in arguments.files:
                with (work / "standard input").open("wb") as copy:
                    shutil.copyfileobj(sys.stdin.buffer, copy)
            files = [str(path or work / "standard input") for path in arguments.files]
            command = "import_archive", str(work), boards[arguments.board]
            read = follow(layout, SERVICES["web"], (*command, *files), progress=progress)["count"]
            with (work / "problems").open(encoding="utf-8") as problems:
                for problem in problems:
                    terminal.say(problem.rstrip())
            posts, comments = (
                follow(layout, SERVICES[name], (f"import_{name}s", f"--file={work / name}"), progress=progress).get("count", 0)
                for name in ("article", "comment")
            )
            follow(layout, SERVICES["web"], command, progress=progress)
            terminal.say(f"read {read} messages: {posts} new posts and {comments} new comments; any others are duplicates")
            task = progress.add_task("waiting for the lists and the search", total=None)
            wait_shown(layout, board, None, lambda text: progress.update(task, description=text))
    except lock.Held as error:
        raise CliError("another import is running; wait until it has ended") from error
    except (Refused, NoResponse, OSError) as error:
        raise CliError(f"the import has stopped: {error}; the same command continues it") from error
    terminal.say(f"imported in {time.monotonic() - began:.0f} s")
    return 0
