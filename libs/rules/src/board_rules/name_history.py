"""Decides whom a mention means: the member who had the name when the mention was typed (ADR 0101).

The notification service and the pages each load a `NameHistory` from their own database, and both apply these rules to it.
A "word" is what follows an `@`, as `mentions.words_in` returns it. It may run on past the name.
"""

import hashlib
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from board_rules.mentions import names_in

RESERVATION = timedelta(days=30)  # For this long, nobody else can take a former name.
TEXTS_PER_REQUEST = 100  # The most texts whose mentions the pages get from the notification service at once.


def hash_name(folded_name: str) -> str:
    """Return the form in which a past name is stored. It recognizes the name in a text, but does not spell it."""
    return hashlib.sha256(folded_name.encode()).hexdigest()


class Holder(NamedTuple):
    """A member who had a folded name for a period. `until` is None while they still have it."""

    member_id: int
    name: str
    since: datetime
    until: datetime | None

    def holds_at(self, time: datetime) -> bool:
        return self.since <= time and (self.until is None or time < self.until)

    def reserves_at(self, time: datetime) -> bool:
        return self.until is not None and self.until <= time < self.until + RESERVATION


class DatedMention(NamedTuple):
    """A mention that was typed between two times, which are equal if the exact time is known.

    While its text is hidden, the word is empty.
    """

    word: str
    earliest: datetime
    latest: datetime
    member_id: int | None = None


class NameHistory:
    """The past and present holders of the names that some words may mean."""

    def __init__(self, holders: Iterable[Holder]) -> None:
        self._by_name: dict[str, list[Holder]] = {}
        for holder in sorted(holders, key=lambda holder: holder.since):
            self._by_name.setdefault(holder.name, []).append(holder)
        self._by_word: dict[str, list[Holder]] = {}  # A cache, because `names_in` is costly.

    def candidates(self, word: str) -> list[Holder]:
        """Return everybody whom the word could ever mean: the longest name first, and for each name the earliest holder."""
        if word not in self._by_word:
            self._by_word[word] = [holder for name in names_in(word) for holder in self._by_name.get(name, ())]
        return self._by_word[word]

    def resolve(self, word: str, earliest: datetime, latest: datetime) -> Holder | None:
        """Return who had the longest matching name when the word was typed, or None."""
        return resolve_among(self.candidates(word), earliest, latest)

    def date(self, word: str, earliest: datetime, latest: datetime) -> DatedMention:
        """Return a new mention with its member."""
        holder = self.resolve(word, earliest, latest)
        return DatedMention(word, earliest, latest, holder.member_id if holder else None)

    def after_edit(self, before: Sequence[DatedMention], words: Sequence[str], edited_at: datetime) -> list[DatedMention]:
        """Return a mention for each word of an edited text. Those that it had `before` keep their times and their members.

        A change behind a name, such as a new comma, changes the word. So each new word is compared with the removed ones.
        """
        unchanged = {mention.word: mention for mention in before if mention.word in words}
        removed = [mention for mention in before if mention.word not in unchanged]
        after = []
        for word in words:
            if word in unchanged:
                after.append(unchanged[word])
                continue
            original = self._find_original(word, removed, edited_at)
            if original is not None:
                removed.remove(original)
            elif self.resolve(word, edited_at, edited_at) is None:
                # Equal words are stored once, so this may be a changed repetition of another mention.
                original = self._find_original(word, before, edited_at)
            after.append(original._replace(word=word) if original else self._added(word, removed, edited_at))
        return after

    def _find_original(self, word: str, mentions: Sequence[DatedMention], edited_at: datetime) -> DatedMention | None:
        """Return the mention whose name the word still has. Among several, that with the longest name wins."""
        present = self.resolve(word, edited_at, edited_at)
        original, longest_name = None, ""
        for mention in mentions:
            name = self._kept_name(mention, word)
            # An edit from `@Jun` to `@Jun Park` keeps the shorter name, but means somebody else.
            is_lengthened = present is not None and mention.word and present.name not in names_in(mention.word)
            if len(name) > len(longest_name) and not is_lengthened:
                original, longest_name = mention, name
        return original

    def _kept_name(self, mention: DatedMention, word: str) -> str:
        """Return the name by which the word still means the mention's member, or an empty string."""
        holder = self.resolve(word, mention.earliest, mention.latest)
        if holder is not None and holder.member_id == mention.member_id:
            return holder.name
        if not self.lacks_member(mention):
            return ""
        # The member's name is unknown. It may be any that both words begin with, unless that was somebody else's.
        common_name = _longest_common_name(mention.word, word)
        return common_name if holder is None or len(common_name) > len(holder.name) else ""

    def lacks_member(self, mention: DatedMention) -> bool:
        """Whether the mention's member is missing here, because they have left or were renamed before histories were kept."""
        known_ids = {holder.member_id for holder in self.candidates(mention.word)}
        return mention.member_id is not None and mention.member_id not in known_ids

    def _added(self, word: str, removed: Sequence[DatedMention], edited_at: datetime) -> DatedMention:
        # A removed word without a member may still be the same mention, if the account's event has not arrived yet.
        unresolved = [mention for mention in removed if mention.member_id is None]
        times = [mention.earliest for mention in unresolved if _longest_common_name(mention.word, word)]
        return self.date(word, min(times, default=edited_at), edited_at)


def resolve_among(candidates: Sequence[Holder], earliest: datetime, latest: datetime) -> Holder | None:
    """Return the first of a word's `NameHistory.candidates` who had their name at one of the two times.

    A reserved name means nobody. It still counts as the longest match, so that a former "Jun Park" is no mention of Jun.
    """
    holder = next((holder for holder in candidates if holder.holds_at(earliest) or holder.holds_at(latest)), None)
    if holder is None:
        return None
    for other in candidates:
        if len(other.name) > len(holder.name) and other.member_id != holder.member_id and other.reserves_at(earliest):
            return None
    return holder


def _longest_common_name(word: str, other_word: str) -> str:
    other_names = names_in(other_word)
    return next((name for name in names_in(word) if name in other_names), "")
