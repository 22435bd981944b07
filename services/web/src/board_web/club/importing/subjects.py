"""Splits a mail's subject into its prefixes, such as `Re:` and `[club]`, and the words that all mails of a thread share."""

import re
from collections import Counter
from dataclasses import dataclass

# What mail programs put before the subject of a reply. Add another language's prefix here, in lower case.
REPLY_PREFIXES = ("re", "aw", "sv", "antw", "odp", "ynt", "vá", "απ", "отв", "답장", "회신", "回复", "回覆", "答复", "返信")
# These mark replies too, but may also begin a real title, as in "R: an introduction". A post therefore keeps them.
AMBIGUOUS_PREFIXES = ("r", "rif", "res", "vs", "ref", "réf", "antwort", "svar")
LIST_TAG_SHARE = 0.8  # A tag in this share of an archive's subjects is the name of the list.

_REPLY = "|".join(REPLY_PREFIXES)
_AMBIGUOUS = "|".join(AMBIGUOUS_PREFIXES)
_COLON = r"\s* (?: \[\d+\] | \(\d+\) | \^\d+ )? \s* [:：]"  # Some programs count the replies, as in "Re[2]:".
_PREFIX = re.compile(
    rf"""\s* (?:
        (?P<reply> (?:{_REPLY}) {_COLON} | \[ (?:re|답장|회신) :? \] :? )
      | (?P<ambiguous> (?:{_AMBIGUOUS}) {_COLON} )
      | (?P<tag> \[ [^\[\]]{{1,40}} \] )
    )""",
    re.VERBOSE | re.IGNORECASE,
)


@dataclass(frozen=True)
class Subject:
    bare: str  # The subject without any prefix.
    labels: tuple[str, ...] = ()  # The tags and the ambiguous prefixes, in their order.
    is_reply: bool = False  # It has a prefix that can mean nothing else.

    @property
    def tags(self) -> list[str]:
        return [label for label in self.labels if label.startswith("[")]

    @property
    def has_ambiguous_prefix(self) -> bool:
        return len(self.labels) > len(self.tags)


def parse(subject: str) -> Subject:
    rest = " ".join(subject.split())
    labels = []
    is_reply = False
    position = 0
    while prefix := _PREFIX.match(rest, position):
        if prefix["reply"]:
            is_reply = True
        else:
            labels.append(prefix[0].strip())
        position = prefix.end()
    return Subject(rest[position:].strip(), tuple(dict.fromkeys(labels)), is_reply)


def folded(words: str) -> str:
    """Return the form in which subjects are compared. It has no spaces, because mail programs break long subjects anywhere."""
    return "".join(words.casefold().split())


class Titles:
    """Makes the titles of an archive's messages, without the list's own tag. It must first count all their subjects."""

    def __init__(self) -> None:
        self._subject_count = 0
        self._tag_counts = Counter[str]()

    def count(self, subject: Subject) -> None:
        self._subject_count += 1
        self._tag_counts.update(subject.tags)

    def of_post(self, subject: Subject) -> str:
        labels = [label for label in subject.labels if not self._is_list_tag(label)]
        return " ".join([*labels, subject.bare]).strip()

    def of_reply(self, subject: Subject, *, has_new_topic: bool, earlier: Subject | None) -> str:
        """Return the subject if the reply has changed it, and otherwise nothing. `earlier` is the answered one, if known."""
        tags = [tag for tag in subject.tags if not self._is_list_tag(tag)]
        has_new_tag = earlier is not None and not set(tags) <= set(earlier.tags)
        if has_new_topic or has_new_tag:
            return " ".join([*tags, subject.bare]).strip()
        return ""

    def _is_list_tag(self, label: str) -> bool:
        return self._tag_counts[label] >= max(2, LIST_TAG_SHARE * self._subject_count)
