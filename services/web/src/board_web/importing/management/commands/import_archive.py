"""`manage.py import_archive`: web's two steps of `./board import`. It prints its progress as JSON lines."""

import json
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandParser
from django.db.models import F
from django.utils import translation
from servicekit.management.progress import ProgressLines
from servicekit.outbox.publishing import now, unit_of_work

from board_web.importing import archives, claims
from board_web.importing.converting import Converter
from board_web.importing.models import Author, Entry
from board_web.mail.models import Subscription
from board_web.pictures.models import Picture
from board_web.site.current import current

BATCH = 25  # Messages in one transaction, for which the pages' writes wait.
OUTPUTS = "article", "comment", "problems"


class Command(BaseCommand):
    help = "Write the records of the FILES into the directory WORK. Without FILES, note that the services have added them."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("work", type=Path)
        parser.add_argument("board_id")
        parser.add_argument("files", type=Path, nargs="*")

    @translation.override("en")
    def handle(self, work: Path, board_id: str, files: list[Path], **options: Any) -> None:
        current.load()  # Dates without an offset are in the stored time zone.
        with unit_of_work():
            Entry.objects.filter(state="sending").update(state="interrupted" if files else "done")
            if not files:
                Picture.objects.filter(owner__author__isnull=False, seen_at=None).update(seen_at=now())
                Author.objects.exclude(member_id=None).update(due_at=now())
                for subscription in Subscription.objects.filter(confirmed_email=F("user__email")).order_by("since"):
                    claims.claim(subscription.user)
                return
        show, size, done, count = ProgressLines(self.stdout, is_wanted=True), sum(path.stat().st_size for path in files), 0, 0
        with ExitStack() as stack:
            posts, comments, problems = (stack.enter_context((work / name).open("w", encoding="utf-8")) for name in OUTPUTS)
            converter = Converter(
                board_id, posts, comments, lambda text: print(*filter(str.isprintable, text), sep="", file=problems)
            )
            stack.callback(converter.spool.close)
            for path in files:
                with path.open("rb") as file:
                    for place, message in archives.read(path, file, converter.complain):
                        converter.add(place, message)
                        count += 1
                        show(done + file.tell(), 2 * size)  # Reading is the first half of the bar.
                done += path.stat().st_size
            while converter.waiting:
                with unit_of_work():
                    for _ in range(BATCH):
                        converter.convert()
                show(2 * count - converter.waiting, 2 * count)
        self.stdout.write(json.dumps({"count": count}))
