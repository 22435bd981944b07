"""`manage.py export_archive`: web's step of `./board export`.

Standard input has the records of `export_articles` and `export_comments`, and then a line `null`. The output is JSON lines:

{"bytes": N}              followed by the next N bytes of the ZIP file
{"done": N, "total": N}   the progress
{"warning": TEXT}         something is left out
{"summary": {…}}          the last line: the ZIP file is complete
"""

import io
import json
import sqlite3
import sys
from contextlib import closing
from dataclasses import asdict
from typing import Any
from zipfile import ZipFile

from django.core.management.base import BaseCommand, CommandError
from django.db import DatabaseError
from servicekit.management.progress import ProgressLines

from board_web.base.site.current import current
from board_web.club.exporting.archive import Exporter, Summary
from board_web.club.exporting.spool import Spool


def _send(header: dict[str, Any], data: bytes = b"") -> None:
    sys.stdout.buffer.write(f"{json.dumps(header)}\n".encode() + data)
    sys.stdout.buffer.flush()


class _ZipOutput(io.RawIOBase):
    is_aborted = False

    def write(self, data: Any) -> int:
        if data and not self.is_aborted:
            _send({"bytes": len(data)}, data)
        return len(data)


class Command(BaseCommand):
    help = "Turn the services' records on standard input into a ZIP file, for the board's export command."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            current.load()  # The member list has dates in the stored time zone.
            with closing(Spool()) as spool:
                while record := json.loads(sys.stdin.readline()):
                    spool.add(**record)
                summary = self._write(spool)
        except sqlite3.Error as error:
            raise CommandError(f"its temporary file: {error}; set TMPDIR to a directory with room for all texts") from error
        except (OSError, DatabaseError) as error:
            raise CommandError(" ".join(str(error).split())) from error
        _send({"summary": asdict(summary)})

    def _write(self, spool: Spool) -> Summary:
        output = _ZipOutput()
        report = ProgressLines(self.stdout, is_wanted=True)
        with ZipFile(output, "w") as archive:
            try:
                return Exporter(spool, archive, lambda text: _send({"warning": text}), report).write()
            except BaseException:
                # ZipFile writes its central directory after a failure too, which would make a partial file look whole.
                output.is_aborted = True
                raise
