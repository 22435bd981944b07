"""`./board logs [-f] [NAME…]`: print the processes' logs, each line after its process's name. The board need not run."""

import argparse
import contextlib
import sys
import time
from pathlib import Path

from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.supervisor import hyphenated, process_names
from board_cli.running.processes.log_files import LogReader
from board_cli.terminal import Terminal

POLL_SECONDS = 0.2


def run(arguments: argparse.Namespace) -> int:
    try:
        _print(arguments)
    except BrokenPipeError:  # As in `./board logs | head`.
        Terminal().on_broken_pipe()
    except OSError as error:
        raise CliError(f"the logs cannot be read: {error}") from error
    return 0


def _print(arguments: argparse.Namespace) -> None:
    layout = Layout(arguments.data)
    if not _all_files(layout):
        raise CliError(f"there are no logs in {layout.paths.log_directory}; start the board with {PROGRAM} up")
    chosen = [_file_of(layout, name) for name in hyphenated(arguments.names)]
    readers = {path: LogReader(path, arguments.tail) for path in chosen or _all_files(layout)}
    width = max(len(path.stem) for path in readers)
    while True:
        for path in chosen or _all_files(layout):  # A drill or an added broker begins a new file.
            for line in readers.setdefault(path, LogReader(path)).new_lines():
                sys.stdout.write(f"{path.stem:<{width}} | {line}\n")
        sys.stdout.flush()
        if not arguments.follow:
            return
        time.sleep(POLL_SECONDS)


def _all_files(layout: Layout) -> list[Path]:
    return sorted(layout.paths.log_directory.glob("*.log"))


def _file_of(layout: Layout, name: str) -> Path:
    with contextlib.suppress(CliError):  # In low-memory mode, a worker writes to the log of its service.
        running, _ = require_running(layout.data)
        name = process_names(running, [name])[0]
    files = _all_files(layout)
    if layout.paths.log_file(name) not in files:
        raise CliError(f"there is no log of {name!r}; there are {', '.join(path.stem for path in files)}")
    return layout.paths.log_file(name)
