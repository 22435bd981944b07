"""Sorts an archive's messages into threads, and gives each its id. It writes only to the spool.

Messages are placed by date, but a parent always before its replies, because senders' clocks differ.
"""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import islice

from servicekit.ids import IMPORT_STEP, first_imported_id

from board_web.club.importing import subjects
from board_web.club.importing.message import Message
from board_web.club.importing.models import Entry, digest
from board_web.club.importing.repairing import IMPORTER_VERSION, Repairs
from board_web.club.importing.report import Report
from board_web.club.importing.spool import Placement, Spool, Spooled
from board_web.club.importing.subjects import Subject

ANCESTORS_MAX = 100  # Bounds the recursion to parents that are dated after their replies.
SAME_ID_MAX = 10  # How many messages with the same id are considered as a parent.
PREFIXES_MAX = 200  # How many characters of a subject's prefixes are tried, to find the topic that an earlier import stored.
SAME_TOPIC = timedelta(days=90)  # A reply without a known parent joins a thread with its subject that is at most this much older.


@dataclass(frozen=True)
class _Thread:
    """The earlier message whose thread a message joins. It is the parent if it was found by its id, and not by its subject."""

    entry: Entry
    is_parent: bool


class Threader:
    def __init__(
        self, board_id: str, spool: Spool, repairs: Repairs, report: Report, hide_addresses: Callable[[str], str]
    ) -> None:
        self.titles = subjects.Titles()
        self._board_id = board_id
        self._spool = spool
        self._repairs = repairs
        self._report = report
        self._hide_addresses = hide_addresses
        self._last_ids: dict[int, int] = {}

    def place_all(self) -> None:
        """Add a `Placement` to the spool for each message that is to be imported or repaired."""
        for spooled in self._spool.unplaced():
            if spooled.message.is_mail and self._spool.entry(spooled.key) is None:
                self._adopt_earlier_entry(spooled)
        while (oldest := self._spool.take_unplaced()) is not None:
            self._place_with_ancestors(oldest, depth=0)

    def _adopt_earlier_entry(self, spooled: Spooled) -> None:
        """Recognize a mail whose id is missing or repeated. Its key depends on its text, which may be read differently now."""
        message = spooled.message
        outdated = [entry for entry in self._spool.unmatched_entries(message.time) if entry.importer_version < IMPORTER_VERSION]
        if message.id:
            earlier = next((entry for entry in outdated if entry.reference == spooled.reference), None)
        else:
            earlier = self._match_without_id(spooled, outdated)
        if earlier is not None:
            earlier.key = spooled.key
            self._spool.save_entry(earlier)

    def _match_without_id(self, spooled: Spooled, same_time: list[Entry]) -> Entry | None:
        """Return the first entry that may be this mail's, judged by subject and sender. A doubtful decision is reported."""
        message = spooled.message
        topics = self._possible_topics(message)
        same_subject = [entry for entry in same_time if entry.topic in topics]
        for entry in same_subject:
            if not self._repairs.is_by_another_sender(entry, message):
                return entry
        may_have_been_garbled = not message.subject.isascii() or spooled.file_count > 0
        candidates = same_time if may_have_been_garbled else same_subject
        for entry in candidates:
            if self._repairs.may_be_by_sender(entry, message):
                self._report.note(spooled, "it has no Message-ID, and is taken for the mail that was imported with its time")
                return entry
        if any(map(self._repairs.is_on_board, candidates)):
            self._report.note(spooled, "it has no Message-ID, and may be a duplicate of another sender's mail of the same time")
        return None

    def _possible_topics(self, message: Message) -> set[str]:
        """Return the topics that an earlier import may have stored for a message. Release 1.0.0 knew fewer prefixes."""
        whole = subjects.folded(self._hide_addresses(message.subject))
        prefix_length = len(whole) - len(subjects.folded(self._subject(message).bare))
        return {self._topic(whole[start:]) for start in range(min(prefix_length, PREFIXES_MAX) + 1)}

    def _place_with_ancestors(self, spooled: Spooled, depth: int) -> None:
        if depth < ANCESTORS_MAX:
            for reference in self._references(spooled.message):
                ancestor = self._spool.take_unplaced(reference)
                if ancestor is not None:
                    self._place_with_ancestors(ancestor, depth + 1)
        self._place(spooled)

    def _place(self, spooled: Spooled) -> None:
        subject = self._subject(spooled.message)
        thread = self._thread_by_references(spooled) or self._thread_by_subject(spooled, subject)
        entry = self._spool.entry(spooled.key)
        if entry is None:
            entry = Entry(key=spooled.key, reference=spooled.reference, importer_version=IMPORTER_VERSION)
            self._assign_ids(entry, spooled.message.time, thread)
            is_wanted = not self._repairs.is_thread_deleted(entry.article_id)
            if not is_wanted:
                self._report.leave_out(spooled, "its thread has been deleted from the board")
        else:
            is_wanted = self._needs_converting_again(entry, spooled)
            if is_wanted:
                self._correct_thread(entry, spooled, thread)
            else:
                self._report.totals.skipped += 1
        entry.topic = self._topic(subject.bare)
        if is_wanted:
            entry.state = "sending"
            entry.importer_version = IMPORTER_VERSION
            self._report_unclear_ids(spooled, thread)
            self._spool.add_placement(self._placement(entry, subject, thread))
        self._spool.save_entry(entry)  # Its replies must find a message even if it is not converted.

    def _needs_converting_again(self, entry: Entry, spooled: Spooled) -> bool:
        repairs = self._repairs
        if repairs.is_finished(entry) or repairs.is_deleted(entry) or repairs.is_thread_deleted(entry.article_id):
            return False
        text = self._spool.stored(entry.text_id)
        if text is not None and (reason := repairs.reason_to_keep(text, spooled)):
            self._report.note(spooled, f"not repaired: {reason}")
            return False
        return True

    def _correct_thread(self, entry: Entry, spooled: Spooled, thread: _Thread | None) -> None:
        """Give the entry new ids if an earlier import has put its text into a wrong thread, and it may move."""
        if thread is None:
            # A mail stays a comment, because this archive may be only a part of the one that had its thread.
            is_right = entry.text_id == entry.article_id or spooled.message.is_mail
            article_id = None
        else:
            article_id = self._post_id(thread.entry)
            is_right = entry.article_id == article_id
        if is_right:
            return
        if self._repairs.may_move(entry, article_id):
            entry.replaced_id = entry.text_id
            self._assign_ids(entry, spooled.message.time, thread)
            self._report.note(spooled, "it moves out of a wrong thread, and gets a new URL")
        else:
            self._report.note(spooled, "it stays in a wrong thread, because moving it could lose answers, likes or other changes")

    def _thread_by_references(self, spooled: Spooled) -> _Thread | None:
        for reference in self._references(spooled.message):
            candidates = self._others_with_reference(reference, spooled)
            if not spooled.message.is_mail:  # Forums number posts and comments separately, and most replies answer a post.
                candidates.sort(key=lambda entry: entry.text_id != entry.article_id)
            if candidates:
                return _Thread(candidates[0], is_parent=True)
        return None

    def _thread_by_subject(self, spooled: Spooled, subject: Subject) -> _Thread | None:
        message = spooled.message
        may_be_reply = message.is_mail and (bool(message.references) or subject.has_ambiguous_prefix)
        if not subject.bare or not (subject.is_reply or may_be_reply):
            return None
        first_id = first_imported_id(message.time - SAME_TOPIC)
        for entry in self._spool.entries_with_topic(self._topic(subject.bare), first_id, first_imported_id(message.time)):
            if entry.key != spooled.key:
                return _Thread(entry, is_parent=False)
        return None

    def _report_unclear_ids(self, spooled: Spooled, thread: _Thread | None) -> None:
        message = spooled.message
        if message.id and self._others_with_reference(spooled.reference, spooled):
            repeated = "its Message-ID" if message.is_mail else f"the id {message.id!r}"
            self._report.note(spooled, f"{repeated} is repeated; both messages are imported, but replies may go to the wrong one")
        has_parent = thread is not None and thread.is_parent
        if message.references and not has_parent and not message.is_mail:  # Archives of lists often lack a mail's parent.
            outcome = "becomes a post" if thread is None else "joins the thread with its title"
            self._report.note(spooled, f"its parent {message.references[0]!r} is unknown, so it {outcome}")

    def _placement(self, entry: Entry, subject: Subject, thread: _Thread | None) -> Placement:
        if entry.text_id == entry.article_id:
            return Placement(entry, None, self.titles.of_post(subject))
        if thread is None:
            return Placement(entry, None, self.titles.of_reply(subject, has_new_topic=True, earlier=None))
        answered = thread.entry
        answered_message = self._spool.message(answered.key)
        earlier = self._subject(answered_message.message) if answered_message else None
        title = self.titles.of_reply(subject, has_new_topic=answered.topic != entry.topic, earlier=earlier)
        is_comment_in_thread = answered.article_id == entry.article_id and answered.text_id != entry.article_id
        parent_id = answered.text_id if thread.is_parent and is_comment_in_thread else None
        return Placement(entry, parent_id, title)

    def _assign_ids(self, entry: Entry, time: datetime, thread: _Thread | None) -> None:
        first_id = first_imported_id(time)
        text_id = self._last_ids.get(first_id, first_id)  # An export may give thousands of messages the same time.
        while self._spool.entry_of_text(text_id) is not None:
            text_id += IMPORT_STEP
        self._last_ids = {first_id: text_id}
        entry.text_id = text_id
        entry.article_id = text_id if thread is None else self._post_id(thread.entry)

    def _post_id(self, entry: Entry) -> int:
        """Return the post of the entry's thread. A deleted comment's entry may still name a post that has moved since."""
        post = self._spool.entry_of_text(entry.article_id)
        return (post or entry).article_id

    def _others_with_reference(self, reference: str, spooled: Spooled) -> list[Entry]:
        entries = islice(self._spool.entries_with_reference(reference), SAME_ID_MAX)
        return [entry for entry in entries if entry.key != spooled.key]

    def _references(self, message: Message) -> list[str]:
        return [digest(self._board_id, message_id) for message_id in message.references]

    def _subject(self, message: Message) -> Subject:
        if message.is_verbatim:
            return Subject(message.subject)
        return subjects.parse(self._hide_addresses(message.subject))

    def _topic(self, bare_subject: str) -> str:
        return digest(self._board_id, subjects.folded(bare_subject))
