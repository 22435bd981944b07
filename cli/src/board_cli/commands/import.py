"""`./board import`: web converts the archives into records, the services article and comment add those, and web notes that.

The steps are management commands, which exchange files in a work directory. Each can be repeated after an interruption.
"""

import argparse
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rich.progress import Progress

from board_cli.commands.seed import wait_shown
from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.running.clients.api import Board, NoResponse, Refused
from board_cli.services import SERVICES
from board_cli.terminal import Terminal
from board_cli.upkeep import exports
from board_cli.upkeep.republishing import follow

# The further lines of the summary, by the names of web's totals. One whose number is 0 is not printed.
SUMMARY = {
    "skipped": "duplicates, or imported earlier",
    "checked": "imported earlier, and checked for repairs",
    "repaired": "of those, repaired",
    "moved": "moved to the right thread",
    "footers": "imported without the list's footer",
    "incomplete": "shortened or incomplete, as the lines above and the posts say",
    "left_out": "left out, as the lines above say",
    "unreadable": "not readable, as the lines above say",
}
UNCHECKED_ADDRESSES = (
    "warning: release 1.1.0 wrote this export, which does not say which addresses were confirmed; whoever owns a mistyped one "
    "gets that member's texts, so upgrade the old site and export again, or check members.csv before you invite anybody"
)
NO_BOARD = "0"  # In a dry run, this stands for the id of a board that does not exist yet.


@dataclass(frozen=True)
class _Part:
    """The archives that go into one board."""

    slug: str
    board_id: str
    files: list[Path]
    readers: str = ""  # The exported board's audience, if the article service has checked it.


@dataclass(frozen=True)
class _Steps:
    layout: Layout
    work: Path
    progress: Progress
    terminal: Terminal
    is_dry_run: bool
    charset: str | None

    def unpack(self, path: Path, slug: str) -> Path:
        """Return the JSON Lines file of this board in an export, and any other archive as it is."""
        if path.is_dir():
            messages = {board.slug: board.messages for board in exports.boards_in(path)}
            if slug not in messages:
                raise CliError(f"{path} has no board {slug!r}; choose one with --from: {', '.join(messages)}")
            return messages[slug]
        if not exports.is_zip(path):
            return path
        return exports.unpack(path, slug, Path(tempfile.mkdtemp(dir=self.work)), self.progress)

    def create_boards(self, export: Path) -> list[_Part]:
        """Create the boards of a whole export, and return a part for each that has texts."""
        directory = export
        if exports.is_zip(export):
            directory = Path(tempfile.mkdtemp(dir=self.work))
            exports.unpack_all(export, directory, self.progress)
        elif not export.is_dir():
            raise CliError(f"{export.name} is no export, so name the board that gets it: --board NAME")
        boards = exports.boards_in(directory)
        options = ["--dry-run"] if self.is_dry_run else []
        outcome = self._manage("article", "import_boards", *options, str(directory / exports.BOARDS))
        for note in outcome["notes"]:
            self.terminal.say(note)
        if any(board.readers == "members" for board in boards):
            self.terminal.say("warning: while sign-up is open, anybody can join and read the members' boards; check /mod/sign-up")
        filled = [board for board in boards if board.messages.stat().st_size > 0]
        return [_Part(board.slug, outcome["ids"].get(board.slug, NO_BOARD), [board.messages], board.readers) for board in filled]

    def import_all(self, parts: list[_Part], linked_board_ids: list[str]) -> None:
        """Import the parts one after the other, and print the report of each."""
        for name in ("article", "comment"):
            self._manage(name, f"repair_{name}s", f"--list={self.work}/{name}-listing")
        if not self.is_dry_run:
            for part in parts[1:]:  # The texts of earlier parts may link to these, and so need their ids.
                self._convert(part, "--plan")
        for part in parts:
            if len(parts) > 1:
                self.terminal.say(f"/b/{part.slug}:")
            totals = self._convert(part, *(f"--linked-board={board_id}" for board_id in linked_board_ids))
            with (self.work / "problems").open(encoding="utf-8") as problems:
                for problem in problems:
                    self.terminal.say(problem.rstrip())
            if not self.is_dry_run:
                totals["repaired"] = self._apply(part)
            _summarize(self.terminal, totals)

    def _convert(self, part: _Part, *options: str) -> dict[str, int]:
        """Write the records and the report into the work directory, and return the totals."""
        if self.is_dry_run:
            options += ("--dry-run", f"--readers={part.readers}")
        if self.charset is not None:
            options += (f"--charset={self.charset}",)
        return self._manage("web", "import_archive", *options, str(self.work), part.board_id, *map(str, part.files))

    def _apply(self, part: _Part) -> int:
        """Give the records to the services, and return how many texts they have repaired."""
        self._send("article", "import_articles", "article")
        self._send("comment", "import_comments", "comment")
        # A text leaves a wrong thread only when it is in the right one, and a post only after its comments.
        repaired = self._send("comment", "repair_comments", "comment-repairs")
        repaired += self._send("article", "repair_articles", "article-repairs")
        self._manage("web", "import_archive", str(self.work), part.board_id)
        return repaired

    def _send(self, service: str, command: str, file_name: str) -> int:
        records = self.work / file_name
        if records.stat().st_size == 0:
            return 0
        return int(self._manage(service, command, f"--file={records}")["count"])

    def _manage(self, service: str, *arguments: str) -> dict[str, Any]:
        return follow(self.layout, SERVICES[service], arguments, progress=self.progress)


def run(arguments: argparse.Namespace) -> int:
    _check_files(arguments)
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    began = time.monotonic()
    try:
        with closing(Board.of(layout)) as board, terminal.progress() as progress, _work_directory(layout) as work:
            steps = _Steps(layout, work, progress, terminal, arguments.dry_run, arguments.charset)
            if arguments.board is None:
                (export,) = _archives(arguments.files, work)
                parts = steps.create_boards(export)
                linked_board_ids = [part.board_id for part in parts]
            else:
                parts = [_named_part(steps, board, arguments)]
                linked_board_ids = list(board.boards().values())
            if any(exports.has_unchecked_addresses(file) for part in parts for file in part.files):
                terminal.say(UNCHECKED_ADDRESSES)
            steps.import_all(parts, linked_board_ids)
            if arguments.dry_run:
                terminal.say("this was a dry run: nothing was written")
                return 0
            task = progress.add_task("waiting for the lists and the search", total=None)
            wait_shown(layout, board, None, lambda text: progress.update(task, description=text))
    except lock.Held as error:
        raise CliError("another import is running; wait until it has ended") from error
    except (Refused, NoResponse, OSError) as error:
        raise CliError(f"the import has stopped: {error}; the same command continues it") from error
    terminal.say(f"imported in {time.monotonic() - began:.0f} s")
    return 0


def _check_files(arguments: argparse.Namespace) -> None:
    for path in filter(None, arguments.files):
        if not path.exists():
            raise CliError(f"there is no file {path}; in a container, mount it, or pipe it to the file name -")
        if path.is_dir() and not (path / exports.BOARDS).is_file():
            raise CliError(f"{path} is a directory without an export's {exports.BOARDS}; name the mbox or JSON Lines files in it")
    if arguments.board is None and (len(arguments.files) > 1 or arguments.source):
        raise CliError("--board NAME is needed with --from or with several files; only one whole export needs none")


def _named_part(steps: _Steps, board: Board, arguments: argparse.Namespace) -> _Part:
    board_id = _board_id(board, arguments.board)
    source = arguments.source or arguments.board
    files = [steps.unpack(path, source) for path in _archives(arguments.files, steps.work)]
    return _Part(arguments.board, board_id, files)


def _board_id(board: Board, slug: str) -> str:
    boards = board.boards()
    if slug not in boards:
        raise CliError(f"--board: there is no board {slug!r}; there are {', '.join(boards)}")
    return boards[slug]


@contextmanager
def _work_directory(layout: Layout) -> Iterator[Path]:
    """Yield a private directory, and delete it afterwards. Raises lock.Held while another import uses it."""
    work = layout.paths.import_directory
    held = lock.take(layout.paths.import_lock)
    try:
        shutil.rmtree(work, ignore_errors=True)  # A killed import may have left a whole unpacked export.
        work.mkdir(mode=0o700, exist_ok=True)
        yield work
    finally:
        shutil.rmtree(work, ignore_errors=True)
        held.release()


def _archives(files: list[Path | None], work: Path) -> list[Path]:
    """Return the paths of the archives. None stands for standard input, which is copied to a file."""
    piped = work / "standard input"
    if None in files:
        with piped.open("wb") as copy:
            shutil.copyfileobj(sys.stdin.buffer, copy)
    return [path or piped for path in files]


def _summarize(terminal: Terminal, totals: dict[str, int]) -> None:
    terminal.say(f"read {totals['count']} messages: {totals['posts']} new posts and {totals['comments']} new comments")
    for name, meaning in SUMMARY.items():
        if totals.get(name):
            terminal.say(f"{meaning}: {totals[name]}")
