"""Decides what a repeated import may change in the texts of an earlier one. What members and staff have done comes first.

A text is repaired in place, so it keeps its id, likes and answers. One in a wrong thread can only be removed and added again,
so it moves only if nobody has touched it or its replies. The services check their part of these rules again when they write.
"""

from collections.abc import Iterable, Iterator

from django.db.models import Q
from servicekit.upkeep.importing import StoredText

from board_web.club.charsets import UNDECODED
from board_web.club.importing import authors, mail
from board_web.club.importing.charsets import WESTERN
from board_web.club.importing.content import FULL_TEXT_NAME
from board_web.club.importing.message import Message
from board_web.club.importing.models import Author, Entry, digest
from board_web.club.importing.spool import Spool, Spooled
from board_web.forum.pictures import uses

# Raise it when a repeated import should convert finished messages again, and when a mail may be decoded differently, because only
# outdated entries are matched with mails that lack an id. Releases 1.0.0 to 1.4.0 have 1 to 4.
IMPORTER_VERSION = 7
AWAITS_REPAIR = 0  # Stands in for the version of a text that must be converted again, as for a file beyond the quota.


class Repairs:
    def __init__(
        self, spool: Spool, board_id: str, stored_texts: Iterable[StoredText] | None, *, has_named_charset: bool
    ) -> None:
        """`stored_texts` are the services' listings of imported threads. Without them, nothing is repaired."""
        self._spool = spool
        self._board_id = int(board_id)
        self._has_named_charset = has_named_charset
        self._has_listings = stored_texts is not None
        self._is_any_taken_back = Author.objects.filter(was_taken_back=True).exists()
        spool.add_stored(stored_texts or ())

    def reopen_if_taken_back(self, entry: Entry, message: Message) -> None:
        """Mark the entry for repair if its text is still with a member from whom staff have taken it back."""
        text = self._spool.stored(entry.text_id)
        if text is None or not self._is_any_taken_back:
            return
        author = authors.find(name=message.name, address=message.address, address_key=message.address_key)
        if author is not None and author.was_taken_back and text.writer_id not in (author.pk, author.member_id):
            entry.importer_version = AWAITS_REPAIR
            self._spool.save_entry(entry)

    def is_finished(self, entry: Entry) -> bool:
        """Return whether the entry's message needs no converting."""
        is_outdated = self._has_listings and entry.importer_version < IMPORTER_VERSION
        return entry.state == "done" and not is_outdated

    def is_deleted(self, entry: Entry) -> bool:
        """Return whether the entry's text is known to have been deleted from the board."""
        text = self._spool.stored(entry.text_id) or self._spool.stored(entry.replaced_id)
        if text is not None:
            return text.is_deleted
        has_arrived = entry.state == "done" or entry.replaced_id is not None
        return self._has_listings and has_arrived

    def is_thread_deleted(self, article_id: int) -> bool:
        post = self._spool.entry_of_text(article_id)
        return post is not None and self.is_deleted(post)

    def reason_to_keep(self, text: StoredText, spooled: Spooled) -> str:
        """Return why the message must not replace this text, or nothing if it may."""
        if text.is_edited:
            return "it has been edited on the board"
        if self._may_garble(text, spooled.message):
            return "it was read in another charset before; if that was wrong, name the right one with --charset"
        file_count = len(uses.ids_in(text.content))
        if f"[{FULL_TEXT_NAME}](" in text.content:
            file_count -= 1
        if file_count > spooled.file_count + len(uses.ids_in(spooled.message.text)):
            return "it has files that this archive lacks"
        return ""

    def _may_garble(self, text: StoredText, message: Message) -> bool:
        """Return whether the message has other characters in place of those that the text and its author's name have."""
        author = Author.objects.filter(pk=text.writer_id).first()
        before = set(text.content + (author.name if author else ""))
        after = set(message.text + message.name + message.subject)
        if UNDECODED in after - before:
            return True
        # Western letters do not count, because garbled text consists of them.
        has_lost_letters = any(lost.isalnum() and not lost.encode(WESTERN, "ignore") for lost in before - after)
        has_new_characters = not "".join(after - before).isascii()
        return has_lost_letters and has_new_characters and not self._has_named_charset

    def may_be_by_sender(self, entry: Entry, message: Message) -> bool:
        """Return whether the entry's text is on this board and from the message's address, or is deleted and has no author."""
        if self.is_deleted(entry):
            return True
        text = self._spool.stored(entry.text_id)
        if text is None or not self.is_on_board(entry):
            return False
        sender = authors.Identity.of_sender(message.name, message.address)
        is_writer = Q(pk=text.writer_id) | Q(member_id=text.writer_id)
        if not message.address and not message.name.isascii():  # Only the name is known, and it may have been garbled.
            writers = map(authors.Identity.of_author, Author.objects.filter(is_writer))
            return any(not writer.has_address and not writer.name.isascii() for writer in writers)
        return authors.sharing(sender.address_key).filter(is_writer).exists()

    def is_by_another_sender(self, entry: Entry, message: Message) -> bool:
        """Return whether the entry's text is clearly not from the message's sender."""
        text = self._spool.stored(entry.text_id)
        if text is None or text.is_deleted:
            return False
        sender = authors.Identity.of_sender(message.name, message.address)
        writers = Author.objects.filter(Q(pk=text.writer_id) | Q(member_id=text.writer_id))
        if not writers or any(map(sender.may_be, writers)):
            return False
        return not authors.is_any_taken_back(sender.address_key)  # Such texts are still with the wrong member.

    def is_on_board(self, entry: Entry) -> bool:
        post = self._spool.stored(entry.article_id)
        return post is not None and post.board_id == self._board_id

    def split_off_posts(self, message: Message) -> Iterator[StoredText]:
        """Yield the untitled posts that earlier releases made of a mail's end, below a line that looks like a separator."""
        no_subject = digest(str(self._board_id), "")
        for time in mail.false_separator_times(message.text):
            nobody = authors.find(name="", address="")
            for entry in self._spool.unmatched_entries(time):
                post = self._spool.stored(entry.text_id)
                if post and nobody and post.writer_id == nobody.pk and entry.topic == no_subject:
                    yield post

    def may_move(self, entry: Entry, article_id: int | None) -> bool:
        """Return whether the entry's text may move into this post's thread, or with None become a post."""
        text = self._spool.stored(entry.text_id)
        if text is None or entry.replaced_id is not None:
            return False
        if article_id is not None and self.is_thread_deleted(article_id):
            return False
        # A thread that staff have hidden or moved has other readers.
        if self._is_moderated(entry.article_id) or self._is_moderated(article_id):
            return False
        return self._can_be_imported_anew(text)

    def _is_moderated(self, article_id: int | None) -> bool:
        post = self._spool.stored(article_id)
        return post is not None and (post.is_moderated or post.board_id != self._board_id)

    def _can_be_imported_anew(self, text: StoredText) -> bool:
        """Return whether this archive has all there is of a text and of the replies below it."""
        if text.is_liked or text.is_moderated or text.is_deleted:
            return False
        entry = self._spool.entry_of_text(text.id)
        if entry is None or self.is_finished(entry):  # A member's answer has no entry.
            return False
        spooled = self._spool.message(entry.key)
        if spooled is None or self.reason_to_keep(text, spooled):
            return False
        return all(map(self._can_be_imported_anew, self._spool.stored_replies(text.id)))
