"""`manage.py import_archive`: web's two steps of `./board import`. It prints its progress and then its totals as JSON lines."""

import json
import sqlite3
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from itertools import chain
from pathlib import Path
from typing import IO, Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.utils import translation
from servicekit.management.progress import ProgressLines
from servicekit.outbox.publishing import unit_of_work
from servicekit.upkeep.importing import read_listing

from board_web.base.site.current import current
from board_web.club.importing import archives, claims
from board_web.club.importing.charsets import codec_of
from board_web.club.importing.converting import Converter, RepairFiles
from board_web.club.importing.models import Entry

# The files in the directory WORK. Earlier imports are repaired only if the services have written their listings there.
OUTPUTS = "article", "comment", "problems"
LISTINGS = "article-listing", "comment-listing"
REPAIRS = "article-repairs", "comment-repairs"


@dataclass(frozen=True)
class _Target:
    """The board that gets the texts. `Converter` explains the fields."""

    board_id: str
    linked_board_ids: list[str]
    checked_readers: str


class Command(BaseCommand):
    help = "Write the records of the FILES into the directory WORK. Without FILES, note that the services have added them."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("work", type=Path)
        parser.add_argument("board_id")
        parser.add_argument("files", type=Path, nargs="*")
        parser.add_argument("--linked-board", action="append", default=[], metavar="ID", help="links may lead to its texts")
        parser.add_argument("--plan", action="store_true", help="only give the texts their ids, for the links of other boards")
        parser.add_argument("--readers", default="", help="for a dry run: the audience that the board is going to have")
        parser.add_argument("--dry-run", action="store_true", help="write only the report")
        parser.add_argument("--charset", help="the charset of mail that names none, or a wrong one")

    @translation.override("en")
    def handle(
        self, work: Path, board_id: str, files: list[Path], *, dry_run: bool = False, charset: str | None = None, **options: Any
    ) -> None:
        if not files:
            if not dry_run:
                _finish()
            return
        if charset is not None and codec_of(charset) is None:
            raise CommandError(
                f"--charset: {charset!r} is not a usable charset; name one such as windows-1252, iso-8859-2 or euc-kr"
            )
        current.load()  # Dates without an offset are in the stored time zone.
        if not dry_run:
            with unit_of_work():
                Entry.objects.filter(state="sending").update(state="interrupted")
        target = _Target(board_id, options["linked_board"], options["readers"] if dry_run else "")
        show = ProgressLines(self.stdout, is_wanted=True)
        try:
            totals = _convert(work, target, files, show, charset, is_dry_run=dry_run, is_plan=options["plan"])
        except (sqlite3.OperationalError, OSError) as error:
            remedy = f"check that the archives can be read, and that there is room in {work} and for uploads"
            raise CommandError(f"the import has stopped: {error}; {remedy}; the same command continues it") from error
        self.stdout.write(json.dumps(totals))


def _convert(
    work: Path, target: _Target, files: list[Path], show: ProgressLines, charset: str | None, *, is_dry_run: bool, is_plan: bool
) -> dict[str, int]:
    with ExitStack() as stack:
        converter = _open_converter(stack, work, target, is_dry_run=is_dry_run, has_named_charset=charset is not None)
        count, unreadable = _read(files, converter, show, charset)
        if is_plan:
            converter.plan()
            return {"count": count}
        while converter.waiting:
            converter.convert()
            show(2 * count - converter.waiting, 2 * count)
        converter.report.sum_up_charsets()
    return {"count": count, "unreadable": unreadable, **asdict(converter.report.totals)}


def _open_converter(stack: ExitStack, work: Path, target: _Target, *, is_dry_run: bool, has_named_charset: bool) -> Converter:
    def create(name: str) -> IO[str]:
        return stack.enter_context((work / name).open("w", encoding="utf-8"))

    posts, comments, problems = map(create, OUTPUTS)

    def complain(problem: str) -> None:
        print("".join(filter(str.isprintable, problem)), file=problems)  # A subject could have a terminal's escape sequences.

    repair_files = None
    listings = [work / name for name in LISTINGS]
    if all(path.exists() for path in listings):
        stored_texts = chain.from_iterable(map(read_listing, listings))
        repair_files = RepairFiles(stored_texts, *map(create, REPAIRS))
    converter = Converter(
        target.board_id,
        posts,
        comments,
        complain,
        repair_files=repair_files,
        spool_path=work / "spool",
        is_dry_run=is_dry_run,
        has_named_charset=has_named_charset,
        linked_board_ids=target.linked_board_ids,
        checked_readers=target.checked_readers,
    )
    stack.callback(converter.spool.close)
    return converter


def _read(files: list[Path], converter: Converter, show: ProgressLines, charset: str | None) -> tuple[int, int]:
    """Give the files' messages to the converter. Returns their number, and the number of parts that could not be read."""
    total_bytes = sum(path.stat().st_size for path in files)
    done_bytes = 0
    count = 0
    unreadable = 0

    def complain(problem: str) -> None:
        nonlocal unreadable
        unreadable += 1
        converter.complain(problem)

    for path in files:
        with path.open("rb") as file:
            for place, message in archives.read(path, file, complain, charset):
                converter.add(place, message)
                count += 1
                show(done_bytes + file.tell(), 2 * total_bytes)  # Reading is the first half of the bar.
        done_bytes += path.stat().st_size
    return count, unreadable


def _finish() -> None:
    """Note that the services have the texts, and give those of members to them."""
    with unit_of_work():
        Entry.objects.filter(state="sending").update(state="done")
        claims.finish_import()
