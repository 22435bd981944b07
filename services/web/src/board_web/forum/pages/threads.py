"""Computes the nesting of comments for display, from the flat list in thread order that the comment service returns."""

from dataclasses import dataclass
from typing import Any

# Phones do not indent deeper replies, so those name the comment that they answer.
PHONE_DEPTH = 2


@dataclass
class Entry:
    comment: dict[str, Any]
    depth: int
    answers: dict[str, Any] | None  # The parent comment, if the nesting does not show it on a phone.
    earlier: str | None  # The id of the parent comment, if that is on an earlier page.
    replies: int = 0  # The number of its descendants on this page.
    # One element for each nested list that closes after this comment, for a template to loop over.
    ends: range = range(0)


def build(comments: list[dict[str, Any]]) -> list[Entry]:
    """Return an entry for each comment, in order. A reply whose parent is on an earlier page is at the top level."""
    entries: dict[str, Entry] = {}
    previous: Entry | None = None
    for comment in comments:
        parent = entries.get(comment["parent_id"] or "")
        depth = parent.depth + 1 if parent is not None else 1
        earlier = comment["parent_id"] if parent is None else None
        answers = parent.comment if parent is not None and depth > PHONE_DEPTH else None
        if previous is not None:
            previous.ends = range(previous.depth - depth)  # Empty if this comment is not less deep.
        while parent is not None:
            parent.replies += 1
            parent = entries.get(parent.comment["parent_id"] or "")
        previous = entries[comment["id"]] = Entry(comment, depth, answers, earlier)
    if previous is not None:
        previous.ends = range(previous.depth - 1)
    return list(entries.values())
