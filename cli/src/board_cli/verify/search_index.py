"""Checks the search index for `board verify`: it has exactly the texts that a guest can read, and a search finds them."""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime, timedelta
from http import HTTPStatus
from typing import NamedTuple

from rich.progress import Progress

from board_cli.running.clients.api import Board, Json, Refused
from board_cli.verify.compare import Differences
from board_cli.verify.owners import OwnerData

SEARCHED_MAX = 100  # This many texts, evenly spread, are also searched for.
# A word of ASCII letters, digits or Hangul that stands alone, except for one punctuation mark after it.
_WORD = re.compile(r"(?<!\S)[0-9A-Za-z가-힣]{1,50}(?=[.,!?]?(?!\S))")


class Entry(NamedTuple):
    """A post or comment as the search service's `GET /v1/entries` lists it. `digest` is the SHA-256 of title and content."""

    board_id: str
    writer_id: str
    created_at: str
    digest: str
    poll_digest: str = ""


def compare_search(board: Board, owners: OwnerData, differences: Differences, progress: Progress) -> None:
    """Compare the search index with the articles and comments that a guest can read. Raises Refused or NoResponse."""
    expected: dict[str, Entry] = {}
    words: dict[str, str] = {}
    for name, board_id, item in _readable(board, owners, progress):
        text = f"{item.get('title', '')}\n{item['content']}"
        poll_digest = _poll_digest(item.get("poll"))
        expected[name] = Entry(board_id, item["writer_id"], item["created_at"], _digest(text), poll_digest)
        # The text's last plain word is searched for. Lines with a Markdown link are skipped, as a link's target is not visible.
        if plain := _WORD.findall("\n".join(line for line in text.split("\n") if "](" not in line)):
            words[name] = plain[-1]
    found = {
        _name(entry): Entry(*(entry.get(field, "") for field in Entry._fields)) for entry in board.pages("search", "entries")
    }
    for name in sorted(expected.keys() | found.keys()):
        differences.expect(f"search, {name}", expected.get(name), found.get(name))
    indexed = [name for name in words if found.get(name) == expected[name]]
    for name in progress.track(indexed[:: len(indexed) // SEARCHED_MAX + 1], description="searching"):
        differences.expect(f"search, {name}, found by {words[name]!r}", True, name in _search(board, words[name], expected[name]))


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _poll_digest(poll: Json | None) -> str:
    if poll is None:
        return ""
    return _digest("\n".join([poll["question"], *poll["options"]]))


def _name(entry: Json) -> str:
    return f"article {entry['article_id']}" + (f", comment {entry['comment_id']}" if entry["comment_id"] else "")


def _readable(board: Board, owners: OwnerData, progress: Progress) -> Iterator[tuple[str, str, Json]]:
    """Yield each article and comment with its name and its board's id."""
    threads = defaultdict[str, list[Json]](list)
    comments = board.by_ids("comment", "comments/states", owners.comment_ids)
    for comment in progress.track(comments, len(owners.comment_ids), description="reading the comments"):
        threads[comment["article_id"]].append(comment)
    for article_id, article in owners.articles.items():
        yield _name({"article_id": article_id, "comment_id": None}), article["board_id"], article
        thread = threads[article_id]
        try:
            if len(thread) != owners.comment_counts[article_id]:  # The log lacks one of its comments, so ask for the thread.
                thread = list(board.pages("comment", "comments", article_id=article_id))
        except Refused as refusal:
            # It was hidden or deleted just now.
            if refusal.status not in (HTTPStatus.FORBIDDEN, HTTPStatus.GONE):
                raise
            continue
        for comment in thread:
            if not comment["deleted"] and not comment["hidden_reason"]:
                yield _name({"article_id": article_id, "comment_id": comment["id"]}), article["board_id"], comment


def _search(board: Board, word: str, entry: Entry) -> Iterator[str]:
    """Yield the names of the hits for this word, with filters that exclude nearly all other texts."""
    until = (datetime.fromisoformat(entry.created_at) + timedelta(seconds=1)).isoformat()
    filters = {"board_id": entry.board_id, "writer_id": entry.writer_id, "since": entry.created_at, "until": until}
    return map(_name, board.pages("search", "search", q=word, **filters))
