"""Comments as nested lists, from the list in thread order that the comment service answers."""

from dataclasses import dataclass
from typing import Any

# Deeper ones are not indented on a phone; there they say whom they answer.
PHONE_DEPTH = 2


@dataclass
class Entry:
    """A comment, and what to open or close behind it."""

    comment: dict[str, Any]
    depth: int
    # The comment that it answers, when that cannot be seen on a phone.
    answers: dict[str, Any] | None
    # The id of the comment that it answers, when that is on an earlier page.
    earlier: str | None
    # How many are below it on this page, at any depth.
    replies: int = 0
    # One for each list that ends here.
    ends: range = range(0)


def build(comments: list[dict[str, Any]]) -> list[Entry]:
    """In the same order. `writer` is in each comment. A reply whose parent is on the page before stands at the top."""
    entries: dict[str, Entry] = {}
    previous: Entry | None = None
    for comment in comments:
        parent = entries.get(comment["parent_id"] or "")
        depth = parent.depth + 1 if parent is not None else 1
        earlier = comment["parent_id"] if parent is None else None
        answers = parent.comment if parent is not None and depth > PHONE_DEPTH else None
        if previous is not None:
            previous.ends = range(previous.depth - depth)
        while parent is not None:
            parent.replies += 1
            parent = entries.get(parent.comment["parent_id"] or "")
        previous = entries[comment["id"]] = Entry(comment, depth, answers, earlier)
    if previous is not None:
        previous.ends = range(previous.depth - 1)
    return list(entries.values())
