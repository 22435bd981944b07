"""Joins the records of `export_articles` and `export_comments` in a temporary SQLite file, so that memory stays bounded."""

import json
import sqlite3
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from board_rules.reading.policy import MEMBERS

from board_web.club.importing import optional_fields
from board_web.forum.pictures.models import Picture
from board_web.forum.pictures.uses import ids_in

SCHEMA = """
    CREATE TABLE post (id INTEGER PRIMARY KEY, board_id INTEGER, fields TEXT);
    CREATE INDEX post_by_board ON post (board_id);
    CREATE TABLE comment (post_id INTEGER, fields TEXT);
    CREATE INDEX comment_by_post ON comment (post_id);
    CREATE TABLE link (upload_id TEXT, writer_id INTEGER, post_id INTEGER);
    CREATE INDEX link_by_upload ON link (upload_id, writer_id);
"""


@dataclass(frozen=True)
class Board:
    id: int
    slug: str
    name_ko: str
    name_en: str
    description: str
    readers: str  # The narrower of the board's and the site's audience.
    site_readers: str = MEMBERS
    staff_only: bool = False
    listed: bool = True


@dataclass(frozen=True)
class Post:
    id: int
    board_id: int
    writer_id: int
    created_at: str
    title: str
    content: str
    poll: dict[str, Any] | None  # As the article service's API gives it, with the results.
    optional: dict[str, Any] = field(default_factory=dict)  # See `importing.optional_fields`.
    is_emptied: bool = False


@dataclass(frozen=True)
class Comment:
    id: int
    article_id: int
    parent_id: int | None
    created_at: str
    writer_id: int | None = None  # None if the comment is deleted or hidden.
    content: str = ""
    is_hidden: bool = False
    optional: dict[str, Any] = field(default_factory=dict)


class Spool:
    """Takes records in any order of kinds. The comments of a post keep the order in which they were added."""

    def __init__(self) -> None:
        self.boards: dict[int, Board] = {}
        self.hidden_count = 0
        self._database = sqlite3.connect("")  # A file without a name, which goes with the process.
        self._database.executescript(SCHEMA)

    def close(self) -> None:
        self._database.close()

    def add(self, kind: str, **fields: Any) -> None:
        if kind == "board":
            self.boards[fields["id"]] = Board(**fields)
        elif kind == "hidden post":
            self.hidden_count += 1
        elif kind == "post":
            fields["optional"] = {name: fields.pop(name) for name in optional_fields.OF_POSTS if name in fields}
            post = Post(**fields)
            self._database.execute("INSERT INTO post VALUES (?, ?, ?)", (post.id, post.board_id, json.dumps(fields)))
            self._add_links(post, post.id)
        else:
            fields["optional"] = {name: fields.pop(name) for name in optional_fields.OF_COMMENTS if name in fields}
            comment = Comment(**fields)
            self._database.execute("INSERT INTO comment VALUES (?, ?)", (comment.article_id, json.dumps(fields)))
            self._add_links(comment, comment.article_id)
            if comment.is_hidden:
                self.hidden_count += 1

    def _add_links(self, text: Post | Comment, post_id: int) -> None:
        rows = [(upload_id, text.writer_id, post_id) for upload_id in ids_in(text.content)]
        self._database.executemany("INSERT INTO link VALUES (?, ?, ?)", rows)

    def size(self) -> int:
        """Return about how many posts, comments and files there are, for the progress bar."""
        counts = "count(*) FROM post", "count(*) FROM comment", "count(DISTINCT upload_id) FROM link"
        return sum(self._database.execute(f"SELECT {count}").fetchone()[0] for count in counts)

    def posts_of(self, board: Board) -> Iterator[Post]:
        for (fields,) in self._database.execute("SELECT fields FROM post WHERE board_id = ? ORDER BY id", [board.id]):
            yield Post(**json.loads(fields))

    def comments_of(self, post: Post) -> Iterator[Comment]:
        for (fields,) in self._database.execute("SELECT fields FROM comment WHERE post_id = ? ORDER BY rowid", [post.id]):
            yield Comment(**json.loads(fields))

    def audiences_of(self, upload: Picture) -> set[str]:
        """Return the audiences of the visible texts in which the upload's owner links it."""
        query = "SELECT DISTINCT board_id FROM link JOIN post ON post.id = post_id WHERE upload_id = ? AND writer_id = ?"
        rows = self._database.execute(query, (upload.id, upload.owner_id))
        return {self.boards[board_id].readers for (board_id,) in rows}
