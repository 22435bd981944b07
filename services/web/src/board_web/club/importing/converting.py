"""Converts messages into records for the article and comment services, and stores their authors and files.

There are three steps. `add` collects all messages in the spool, because a reply may precede its parent. `plan` sorts them into
threads, and commits their entries, so that a repeated import gives them the same ids. `convert` then writes one record at a time.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from typing import IO, Any

from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX, TITLE_MAX
from servicekit.outbox.publishing import unit_of_work
from servicekit.upkeep.importing import StoredText

from board_web.accounts.models import User
from board_web.club.importing import addresses, authors, claims, names, readers, subjects
from board_web.club.importing.content import ContentBuilder
from board_web.club.importing.files import AuthorFiles, DryRunFiles, FileStore
from board_web.club.importing.footers import Footers
from board_web.club.importing.links import Links
from board_web.club.importing.message import Message, markdown_of, without_addresses
from board_web.club.importing.models import NAME_MAX, Entry, ErasedAuthor, digest
from board_web.club.importing.quoted_mail import mark_quoted_mail
from board_web.club.importing.repairing import AWAITS_REPAIR, Repairs
from board_web.club.importing.report import Report
from board_web.club.importing.spool import Placement, Spool, Spooled
from board_web.club.importing.threads import Threader

BATCH = 25  # Entries in one transaction, for which the pages' writes wait.
PLACEHOLDER = "…"  # The services refuse an empty title or comment.
TEXT_MAX = 1_000_000  # Characters of one message that are converted. That takes about 15 bytes of memory for each.
Record = dict[str, Any]


@dataclass(frozen=True)
class RepairFiles:
    """What a repair reads and writes: the services' listings, and the records for `repair_articles` and `repair_comments`."""

    stored_texts: Iterable[StoredText]
    posts: IO[str]
    comments: IO[str]


class Converter:
    def __init__(
        self,
        board_id: str,
        posts: IO[str],
        comments: IO[str],
        complain: Callable[[str], object],
        *,
        repair_files: RepairFiles | None = None,
        spool_path: Path | None = None,
        is_dry_run: bool = False,
        has_named_charset: bool = False,
        linked_board_ids: Sequence[str] = (),
        checked_readers: str = "",
    ) -> None:
        """`posts` and `comments` get the records of new texts, and `complain` the lines of the report.

        With `has_named_charset`, even the messages that this release has imported are converted again, for repairs.
        Links may lead to texts that were imported into `linked_board_ids`. `checked_readers` is an audience that needs no check.
        """
        self.complain = complain
        self.waiting = 0  # How many messages are yet to be converted.
        self.spool = Spool(spool_path)
        self.report = Report(complain, self._hide_addresses)
        self._board_id = board_id
        self._posts = posts
        self._comments = comments
        self._repair_files = repair_files
        self._is_dry_run = is_dry_run
        stored_texts = repair_files.stored_texts if repair_files else None
        self._repairs = Repairs(self.spool, board_id, stored_texts, has_named_charset=has_named_charset)
        self._threader = Threader(board_id, self.spool, self._repairs, self.report, self._hide_addresses)
        self._footers = Footers()
        self._earlier_address_keys = authors.address_keys()
        self._has_erased_authors = ErasedAuthor.objects.exists()  # `_convert` also notices an erasure during the import.
        self._checked_claims: set[tuple[int, authors.Identity]] = set()
        self._checked_readers = {"", checked_readers}
        self._links = Links(self.spool, [board_id, *linked_board_ids])
        self._dry_run_files: dict[authors.Identity, DryRunFiles] = {}
        self._placements: Iterator[Placement] | None = None
        self._converted_count = 0
        for entry in Entry.objects.order_by("id").iterator():
            if has_named_charset:
                entry.importer_version = AWAITS_REPAIR
            self.spool.save_entry(entry)

    def add(self, place: str, message: Message) -> None:
        """Put a message into the spool. Raises CommandError if it is private, and this board has more readers."""
        if message.readers not in self._checked_readers:
            readers.require_no_more_readers(self._board_id, message.readers)
            self._checked_readers.add(message.readers)
        spooled = self._identify(place, message)
        if self.spool.message(spooled.key) is not None:
            self.report.totals.skipped += 1
            return
        self._threader.titles.count(subjects.parse(message.subject))
        if message.is_mail:
            self._footers.learn(_as_markdown(message), message.address or message.name)
        entry = self.spool.entry(spooled.key)
        if entry is not None:
            self._repairs.reopen_if_taken_back(entry, message)
        if message.is_mail and not self._is_dry_run:
            self._extend_erasure(message, entry)
        if entry is not None and self._repairs.is_finished(entry):
            self.spool.add(spooled, needs_placing=False)
            self.report.totals.skipped += 1
        elif self._is_by_erased_author(message):
            self.report.leave_out(spooled, "staff have erased its author")
        else:
            self.spool.add(spooled, needs_placing=True)
            self.waiting += 1
            self._placements = None  # Any earlier plan lacks this message.

    def _is_by_erased_author(self, message: Message) -> bool:
        if not self._has_erased_authors:
            return False
        return authors.is_erased(name=message.name, address=message.address, address_key=message.address_key)

    def _extend_erasure(self, message: Message, entry: Entry | None) -> None:
        """Keep a deleted mail's sender erased. A mail without an id may have a new key, so its entry is sought by its time."""
        if entry is not None:
            may_be_erased = self._repairs.is_deleted(entry)
        elif not message.id and any(map(self._repairs.is_deleted, self.spool.unmatched_entries(message.time))):
            # If the address has an author left, the erased one may be somebody else.
            sender = authors.Identity.of_sender(message.name, message.address)
            may_be_erased = not authors.sharing(sender.address_key).exists()
        else:
            may_be_erased = False
        if may_be_erased:
            authors.extend_erasure(name=message.name, address=message.address)

    def _identify(self, place: str, message: Message) -> Spooled:
        """A message is known by its id and time. If another one has the same, their words tell them apart."""
        reference = digest(
            self._board_id, message.id or message.default_reading or (message.address, message.subject, message.text)
        )
        key = digest(reference, message.time.timestamp())
        spooled = Spooled(key, reference, place, message, len(message.files))
        other = self.spool.message(key)
        if other is not None and _fingerprint(other) != _fingerprint(spooled):
            return replace(spooled, key=digest(key, _fingerprint(spooled)))
        return spooled

    def plan(self) -> Iterator[Placement]:
        """Sort the messages into threads, commit their entries, and return their places, with parents before replies."""
        self._threader.place_all()
        self.waiting = 0
        placements = self.spool.placements(start=self._converted_count)
        while batch := list(islice(placements, BATCH)):
            self.waiting += len(batch)
            if not self._is_dry_run:
                _save_entries([placement.entry for placement in batch])
        return self.spool.placements(start=self._converted_count)

    def convert(self) -> None:
        """Write the next message's record, if one is left."""
        if self._placements is None:
            self._placements = self.plan()
        if (placement := next(self._placements, None)) is not None:
            self.waiting -= 1
            self._converted_count += 1
            self._convert(placement)

    def _convert(self, placement: Placement) -> None:
        spooled = self.spool.message(placement.entry.key)
        assert spooled is not None
        message = spooled.message
        self.report.note_charsets(spooled)
        stored = self.spool.stored(placement.entry.text_id)
        if stored is not None:
            self._report_doubtful_claim(stored, spooled)
            if message.is_mail:
                self._remove_split_off_posts(spooled)
        if self._is_dry_run:
            self._texts(placement, spooled, self._dry_run_files_of(message))
            self._count(placement.entry)
            return
        author = authors.author_for(
            name=message.name, address=message.address, address_key=message.address_key, time=message.time
        )
        if author is None:
            self.report.leave_out(spooled, "staff have erased its author")
            return
        if stored is not None:
            claims.inherit(author, stored.writer_id, is_mail=message.is_mail)
        record: Record = {"id": str(placement.entry.text_id), "writer_id": str(author.pk), "created_at": message.time.isoformat()}
        if stored is not None and stored.writer_id == author.member_id:  # The right member has claimed it already.
            record["writer_id"] = str(stored.writer_id)
        if message.is_emptied:
            record["is_emptied"] = True
        self._write(placement, record | self._texts(placement, spooled, AuthorFiles(author)))
        self._count(placement.entry)

    def _remove_split_off_posts(self, spooled: Spooled) -> None:
        for post in self._repairs.split_off_posts(spooled.message):
            if not self._is_dry_run:
                self._write_repair(post, {"id": str(post.id), "remove": True})
            self.report.note(spooled, f"its end had become the post {post.id}, which is removed unless somebody has touched it")

    def _report_doubtful_claim(self, stored: StoredText, spooled: Spooled) -> None:
        """Warn, once for each member and sender, if a repair may take texts out of a member's account."""
        message = spooled.message
        sender = authors.Identity.of_sender(message.name, message.address, message.address_key)
        if (stored.writer_id, sender) in self._checked_claims:
            return
        self._checked_claims.add((stored.writer_id, sender))
        member = User.objects.filter(id=stored.writer_id).first()
        if member is not None and not names.agree(member.name, sender.name):
            doubt = f"the member {member.name} has it, but it was sent as {sender.name}"
            self.report.note(spooled, f"{doubt}; after the import, check at /mod/authors who has the texts of that name")

    def _dry_run_files_of(self, message: Message) -> DryRunFiles:
        sender = authors.Identity.of_sender(message.name, message.address, message.address_key)
        if sender not in self._dry_run_files:
            author = authors.find(name=message.name, address=message.address, address_key=message.address_key)
            self._dry_run_files[sender] = DryRunFiles(author)
        return self._dry_run_files[sender]

    def _texts(self, placement: Placement, spooled: Spooled, store: FileStore) -> Record:
        """Return the content, any optional fields, and a post's title. This stores the files, and reports what is missing."""
        message = spooled.message
        is_post = placement.entry.text_id == placement.entry.article_id
        heading = "" if is_post and len(placement.title) <= TITLE_MAX else placement.title
        hide_addresses = str if message.is_verbatim else self._hide_addresses
        markdown = _as_markdown(message)
        if message.is_mail:
            markdown = mark_quoted_mail(self._without_footers(markdown))
        if message.is_verbatim:
            markdown = self._links.rewrite(markdown)

        builder = ContentBuilder(message, store, CONTENT_MAX if is_post else COMMENT_MAX, hide_addresses)
        if len(message.text) > TEXT_MAX:
            builder.losses.append(f"only the first {TEXT_MAX:,} characters were converted")
        if message.is_mail and not (message.name or message.address):
            builder.remarks.append("it names no sender, so it may be damaged, or the end of the mail before it")
        if len(message.name) > NAME_MAX:
            builder.remarks.append(f"its author's name is cut to {NAME_MAX} characters")
        if not message.is_verbatim and addresses.breaks_a_link(markdown, self._is_author):
            builder.losses.append("a link may not work, because an e-mail address was removed from it")
        content = builder.build(hide_addresses(markdown), self.spool.files(spooled.key), heading)
        for remark in dict.fromkeys(builder.remarks + builder.losses):
            self.report.note(spooled, remark)
        if builder.losses:
            self.report.totals.incomplete += 1
        if builder.is_over_quota:
            self._await_repair(spooled)

        if not content and not (is_post and message.is_verbatim):
            content = PLACEHOLDER
        optional = {name: hide_addresses(value) if isinstance(value, str) else value for name, value in message.optional.items()}
        if is_post:
            return {"title": placement.title[:TITLE_MAX].strip() or PLACEHOLDER, "content": content, **optional}
        return {"content": content, **optional}

    def _without_footers(self, markdown: str) -> str:
        rest = self._footers.remove(markdown)
        if rest != markdown:
            self.report.totals.footers += 1
        return rest

    def _await_repair(self, spooled: Spooled) -> None:
        self.report.note(spooled, "to add its files, repeat the import with a higher BOARD_PICTURE_QUOTA_MB")
        if not self._is_dry_run:
            with unit_of_work():
                Entry.objects.filter(key=spooled.key).update(importer_version=AWAITS_REPAIR)

    def _write(self, placement: Placement, record: Record) -> None:
        entry = placement.entry
        stored = self.spool.stored(entry.text_id)
        if stored is not None:
            self._write_repair(stored, record)
        elif entry.text_id == entry.article_id:
            print(json.dumps(record | {"board_id": self._board_id}), file=self._posts)
        else:
            record["article_id"] = str(entry.article_id)
            if placement.parent_id is not None:
                record["parent_id"] = str(placement.parent_id)
            print(json.dumps(record), file=self._comments)
        misplaced = self.spool.stored(entry.replaced_id)
        if misplaced is not None:
            self._write_repair(misplaced, {"id": str(misplaced.id), "remove": True})

    def _write_repair(self, text: StoredText, record: Record) -> None:
        assert self._repair_files is not None, "the stored texts come from there"
        is_post = text.above_id is None
        print(json.dumps(record), file=self._repair_files.posts if is_post else self._repair_files.comments)

    def _count(self, entry: Entry) -> None:
        totals = self.report.totals
        if self.spool.stored(entry.text_id) is not None:
            totals.checked += 1
        elif entry.replaced_id is not None:
            totals.moved += 1
        elif entry.text_id == entry.article_id:
            totals.posts += 1
        else:
            totals.comments += 1

    def _hide_addresses(self, text: str) -> str:
        return without_addresses(text, self._is_author)

    def _is_author(self, address: str) -> bool:
        return self.spool.has_address(address) or digest(address.lower()) in self._earlier_address_keys


def _save_entries(entries: list[Entry]) -> None:
    earlier_entries = [entry for entry in entries if entry.pk]
    new_entries = [entry for entry in entries if not entry.pk]
    with unit_of_work():
        for entry in earlier_entries:
            entry.save()
        Entry.objects.bulk_create(new_entries)


def _as_markdown(message: Message) -> str:
    text = message.text[:TEXT_MAX]
    return text if message.is_markdown else markdown_of(text)


def _fingerprint(spooled: Spooled) -> str:
    message = spooled.message
    words = subjects.folded(message.subject + message.text)
    return digest(words, message.name, message.references[:1], spooled.file_count)
