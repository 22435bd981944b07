"""`./board export FILE`: write the boards and the member list into one ZIP file, whether the board runs or not (ADR 0152).

Three `manage.py` commands run one after the other. Those of comment and article print their records, and web's adds the names
and the files. `databases.started` wraps any such subprocess.
"""

import argparse
import json
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Any

from rich.filesize import decimal
from rich.progress import Progress

from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.startup.preconditions import check_restore_finished
from board_cli.services import SERVICES
from board_cli.terminal import Terminal
from board_cli.upkeep import uploads
from board_cli.upkeep.backups import databases, output
from board_cli.upkeep.backups.archive import CHUNK_BYTES

# Article says who may read each thread. It comes last, so that no comment is newer than that answer.
SOURCES = ("comment", "article")
END = b"null\n"
INCOMPLETE = 3  # The exit status when the export was written, but the storage has lost files. `backup` has the same.


def run(arguments: argparse.Namespace) -> int:
    layout = deployment().layout(arguments.data)
    path = arguments.file  # None for standard output.
    terminal = Terminal(stderr=path is None)
    try:
        _require_board(layout)
        with ExitStack() as stack:
            destination = output.new_file(path, layout.data, command="export") if path else output.standard_output("export")
            write = stack.enter_context(destination)
            progress = stack.enter_context(terminal.progress())
            # The file has no name, so a killed export leaves no texts where a purge would miss them.
            records = stack.enter_context(tempfile.TemporaryFile(dir=layout.data))
            for name in SOURCES:
                _read_records(layout, name, records, progress)
            summary = _write_archive(layout, records, write, progress, terminal)
    except OSError as error:
        raise CliError(
            f"no export was made: {error.strerror}; check that {path or 'standard output'} and {layout.data} can be written"
        ) from error
    _report(summary, path, terminal)
    return INCOMPLETE if summary["lost_files"] else 0


def _require_board(layout: Layout) -> None:
    check_restore_finished(layout)
    for name in (*SOURCES, "web"):
        if deployment().lacks_database(layout, SERVICES[name]):
            file = layout.paths.database_file(SERVICES[name])
            raise CliError(f"there is no board in {layout.data}: {file} is missing; name its directory with --data DIR")


def _read_records(layout: Layout, name: str, records: IO[bytes], progress: Progress) -> None:
    task = progress.add_task(f"reading the {name}s", total=None)
    with databases.started(layout, SERVICES[name], f"export_{name}s") as process:
        process.subject = f"no export was made: {name}"
        for line in iter(process.line, END):
            records.write(line)
            progress.advance(task)
    progress.remove_task(task)


def _write_archive(layout: Layout, records: IO[bytes], write: output.Write, progress: Progress, terminal: Terminal) -> Any:
    """Give web the records, pass its ZIP file on, and return its summary. Web's `export_archive.py` describes the protocol."""
    task = progress.add_task("writing the export", total=None)
    with databases.started(layout, SERVICES["web"], "export_archive") as web:
        web.subject = "no export was made: web"
        records.seek(0)
        while chunk := records.read(CHUNK_BYTES):
            web.send(chunk)
        web.send(END)
        records.truncate(0)  # The ZIP file may need the room.
        while True:
            match json.loads(web.line()):
                case {"bytes": size}:
                    for chunk in web.chunks(size):
                        write(chunk)
                case {"done": done, "total": total}:
                    progress.update(task, completed=done, total=total)
                case {"warning": warning}:
                    terminal.say(f"warning: {warning}")
                case {"summary": summary}:
                    return summary


def _report(summary: dict[str, Any], path: Path | None, terminal: Terminal) -> None:
    for board in summary["boards"]:
        terminal.say("{slug} (for {readers}): {posts} posts, {comments} comments, {files} files".format(**board))
    terminal.say(f"members.csv: {summary['members']} members")
    if summary["hidden"]:
        terminal.say(f"left out: {summary['hidden']} texts that staff have hidden, and the comments of hidden posts")
    if summary["lost_files"]:
        terminal.say(f"warning: the export lacks {summary['lost_files']} files; {uploads.LOSS_REMEDY}")
    description = f"{path} ({decimal(path.stat().st_size)})" if path else "the export"
    terminal.say(f"wrote {description}; it has private boards and members' addresses, so keep it secret")
    terminal.say(f"on the new site, run: {deployment().import_command(path)}")
