"""Converts messages into the records of `import_articles` and `import_comments`, and stores their authors and files.

A reply may precede its parent, so new messages first go into a temporary SQLite table, and leave it by date and parents first.
A message's `Entry` is committed before its record is used, so a repeated import gives it the same id, which the services skip.
"""

import json
import pickle
import re
import sqlite3
from collections import Counter
from collections.abc import Callable
from datetime import timedelta
from functools import lru_cache
from typing import IO, Any

from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX, TITLE_MAX
from django.core.files.uploadedfile import TemporaryUploadedFile
from servicekit.ids import IMPORT_STEP, first_imported_id
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts.models import User
from board_web.importing.message import Message, markdown_of, without_addresses
from board_web.importing.models import NAME_MAX, Author, Entry, digest
from board_web.pictures.attaching import FILES_MAX, NAME_SHOWN, upload_add
from board_web.pictures.refusals import NotTaken

ANCESTORS_MAX = 100  # Bounds the recursion to parents that are dated after their replies.
SAME_TOPIC = timedelta(days=90)  # A reply without a known parent joins a thread with its subject that is at most this much older.
_REPLY = r"\s*(?i:re|aw|sv|antw|답장|회신|回复)\s*(?:\[\d+\])?\s*[:：]"
_TAG = r"\[[^\[\]]{1,40}\]"
_PREFIXES = re.compile(rf"(?:{_REPLY}|\s*{_TAG})*")


class Converter:
    def __init__(self, board_id: str, posts: IO[str], comments: IO[str], complain: Callable[[str], object]) -> None:
        self._board_id, self._posts, self._comments, self.complain = board_id, posts, comments, complain
        self.waiting, self._tags, self._last_ids = 0, Counter[str](), dict[int, int]()
        self._is_author = lru_cache(10_000)(lambda address: Author.objects.filter(key=digest(address)).exists())
        self.spool = sqlite3.connect("")  # A file without a name, which goes with the process.
        self.spool.executescript("""CREATE TABLE message (key PRIMARY KEY, id, time, data);
            CREATE INDEX by_id ON message (id); CREATE INDEX by_time ON message (time)""")

    def add(self, place: str, message: Message) -> None:
        """Put a message into the table, and store its author and files, unless an earlier import has finished it."""
        message.id = digest(self._board_id, message.id or (message.address, message.subject, message.text))
        key = digest(message.id, message.time.timestamp())
        if not Entry.objects.filter(key=key, state="done").exists():
            author_id, files, message.files = self._author(message), message.files, []
            message.problems += [f"{name} is not imported: there are over {FILES_MAX} files" for name, _ in files[FILES_MAX:]]
            links = "".join(self._link(message, author_id, *file) for file in files[:FILES_MAX])
            row = key, message.id, message.time.timestamp(), pickle.dumps((key, place, author_id, links, message))
            self.waiting += self.spool.execute("INSERT OR IGNORE INTO message VALUES (?, ?, ?, ?)", row).rowcount
        self._tags.update({"", *re.findall(_TAG, message.subject)})  # The empty tag counts all messages.

    def _author(self, message: Message) -> int:
        key = digest(message.address or ("name", message.name))
        if (author_id := Author.objects.filter(key=key).values_list("pk", flat=True).first()) is None:
            name = without_addresses(message.name, lambda address: address == message.address or " at " in message.name)
            name = " ".join(name.replace("…@…", "").split()) or f"{message.address[:2]}…"
            with unit_of_work():
                author_id = self._free_id(User._base_manager, "id", first_imported_id(message.time))
                user = User.objects.create(id=author_id, name="-", folded_name=f"#{author_id}", password="!", created_at=now())  # noqa: S106 - unusable
                Author.objects.create(user=user, key=key, name=name[:NAME_MAX])
        return author_id

    def _free_id(self, rows: Any, column: str, first: int) -> int:
        candidate = self._last_ids.get(first, first)  # An export may give thousands of messages the same time.
        while rows.filter(**{column: candidate}).exists():
            candidate += IMPORT_STEP
        self._last_ids = {first: candidate}
        return candidate

    def convert(self, message_id: str | None = None, depth: int = 0) -> None:
        """Take the oldest message, or any with this id, out of the table, and write its record. Call it in a transaction."""
        query = f"SELECT rowid, data FROM message {'WHERE id = :id' if message_id else 'ORDER BY time, rowid'} LIMIT 1"  # noqa: S608 - constants
        if not (row := self.spool.execute(query, {"id": message_id}).fetchone()):
            return
        self.waiting -= self.spool.execute("DELETE FROM message WHERE rowid = ?", row[:1]).rowcount
        key, place, author_id, links, message = pickle.loads(row[1])
        references = [digest(self._board_id, reference) for reference in message.references]
        for reference in references if depth < ANCESTORS_MAX else ():
            self.convert(reference, depth + 1)
        subject = " ".join(without_addresses(message.subject, self._is_author).split())
        bare = _PREFIXES.sub("", subject, count=1).strip()
        topic, first_id = digest(self._board_id, "".join(bare.casefold().split())), first_imported_id(message.time)
        ancestors = Entry.objects.filter(reference__in=references).order_by("-id")
        thread = parent = min(ancestors, key=lambda entry: references.index(entry.reference), default=None)
        if parent is None and bare and (references or re.search(_REPLY, subject.removesuffix(bare))):
            recent = first_imported_id(message.time - SAME_TOPIC), first_id
            thread = Entry.objects.filter(topic=topic, text_id__range=recent).order_by("text_id").last()
        if (entry := Entry.objects.filter(key=key).first()) is None:
            text_id = self._free_id(Entry.objects, "text_id", first_id)
            entry = Entry(None, key, message.id, topic, text_id, thread.article_id if thread else text_id)
        entry.state = "sending"
        entry.save()
        record = {"id": str(entry.text_id), "writer_id": str(author_id), "created_at": message.time.isoformat()}
        if is_post := entry.text_id == entry.article_id:
            # The list's own tag is the one that nearly all subjects have.
            tags = [tag for tag in re.findall(_TAG, subject.removesuffix(bare)) if self._tags[tag] < max(2, 0.8 * self._tags[""])]
            title = " ".join([*tags, bare]).strip() or "…"
            record |= {"board_id": self._board_id, "title": title[:TITLE_MAX]}
            heading = title if len(title) > TITLE_MAX else ""
        else:
            record["article_id"] = str(entry.article_id)
            if parent and parent.text_id != entry.article_id == parent.article_id:
                record["parent_id"] = str(parent.text_id)
            heading = bare if thread and thread.topic != topic else ""  # A comment has no title, but this reply changes it.
        record["content"] = self._content(message, author_id, heading, links, CONTENT_MAX if is_post else COMMENT_MAX)
        (self._posts if is_post else self._comments).write(f"{json.dumps(record)}\n")
        for problem in message.problems:
            self.complain(f"{place} ({subject[:NAME_SHOWN]}): {without_addresses(problem, self._is_author)}")

    def _content(self, message: Message, author_id: int, heading: str, links: str, limit: int) -> str:
        """Return the text with its files' links. A text that is too long is cut, and attached in full."""
        text = f"{heading}\n\n{without_addresses(message.text, self._is_author)}".strip("\n")
        if "�" in text:
            message.problems.append("some characters could not be decoded")
        content = text if message.is_markdown else markdown_of(text[: limit + 1])
        if max(len(text), len(content)) + len(links) > limit:
            message.problems.append(f"the text is cut at {limit:,} characters, and attached in full")
            links = f" …{self._link(message, author_id, 'message.txt', text.encode())}{links}"
        return (content[: limit - len(links)] + links).strip("\n") if (content + links).strip() else "…"

    def _link(self, message: Message, author_id: int, name: str, data: bytes) -> str:
        extension = "".join(name.rpartition(".")[1:])  # It may be taken for the end of an address.
        name = without_addresses(name, self._is_author).removesuffix(extension) + extension
        with TemporaryUploadedFile("file", None, len(data), None) as upload:
            upload.write(data)
            try:
                stored = upload_add(User(id=author_id), upload, key="import", name=name)
            except NotTaken as refusal:
                if refusal.answer[0] >= 500:  # The storage fails, so a later attempt can import the file.
                    raise OSError(refusal.problem) from refusal
                message.problems.append(f"{name} is not imported: {refusal.problem}")
                return ""
        return f"\n\n{stored.address.markdown(name[-NAME_SHOWN:])}"
