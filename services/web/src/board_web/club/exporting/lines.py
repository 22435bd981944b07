"""Turns posts and comments into the JSON objects that `importing.json_lines` reads."""

from collections.abc import Iterator
from typing import Any

from board_rules.text_limits import CONTENT_MAX

from board_web.club.exporting import people
from board_web.club.exporting.files import BoardFiles
from board_web.club.exporting.spool import Board, Comment, Post
from board_web.shared.markup import fences, markdown
from board_web.shared.markup.picture_addresses import escaped
from board_web.shared.ui.people import EMPTY_TITLE

NOBODY = "…"  # The author of a placeholder.
Line = dict[str, Any]


class BoardLines:
    def __init__(self, board: Board, files: BoardFiles, authors: people.Authors) -> None:
        self._board = board
        self._files = files
        self._authors = authors

    def of_post(self, post: Post) -> Iterator[Line]:
        """Yield the post. If it cannot show its poll's results, a first comment has them."""
        line = self._common_fields(post) | self._authors.fields_of(post.writer_id)
        if post.is_emptied or self._authors.has_left(post.writer_id):
            yield line | {"title": EMPTY_TITLE, "text": "", "emptied": True}
            return
        linked = self._files.link(post.content, post.id)
        post_line = line | {"title": post.title, "text": linked.text, "files": linked.paths} | post.optional
        if post.title == EMPTY_TITLE:  # Without the field, it would look like an emptied post in an earlier release's export.
            post_line["emptied"] = False
        if post.poll is None:
            yield post_line
            return
        table = _poll_table(post.poll)
        if _can_be_shown(_joined(post.content, table)):
            yield post_line | {"text": _joined(linked.text, table)}
        else:
            yield post_line
            yield line | {"id": f"{line['id']}-poll", "parent": line["id"], "text": table}

    def of_comment(self, comment: Comment) -> Line:
        """A deleted or hidden comment becomes a placeholder, so that its replies keep their place."""
        parent = f"comment-{comment.parent_id}" if comment.parent_id else f"post-{comment.article_id}"
        line = self._common_fields(comment) | {"parent": parent}
        if comment.is_hidden:
            return line | {"author": NOBODY, "text": "*This comment was hidden by staff.*"}
        if comment.writer_id is None or self._authors.has_left(comment.writer_id):
            return line | {"author": NOBODY, "text": "*This comment was deleted.*"}
        linked = self._files.link(comment.content, comment.article_id)
        return line | self._authors.fields_of(comment.writer_id) | {"text": linked.text, "files": linked.paths} | comment.optional

    def _common_fields(self, text: Post | Comment) -> Line:
        kind = "post" if isinstance(text, Post) else "comment"  # Two services make the ids, so a number alone may repeat.
        return {
            "id": f"{kind}-{text.id}",
            "date": text.created_at,
            "readers": self._board.readers,  # Every line has it, so that a part of the file is as private as the whole.
            "markdown": True,
            "verbatim": True,
        }


def _joined(text: str, table: str) -> str:
    return f"{fences.closed(text)}\n\n{table}"


def _can_be_shown(content: str) -> bool:
    """Return whether a post may be this long, and is not too costly to be formatted."""
    return len(content) <= CONTENT_MAX and not markdown.render(content, top_heading=2).startswith(markdown.UNFORMATTED)


def _poll_table(poll: dict[str, Any]) -> str:
    """Return the results in Markdown. The article service gives no `voter_ids` for a poll with hidden names."""
    rows = [f"| {escaped(poll['question'])} | Votes |", "|---|---|"]
    for result in poll["results"]:
        votes = str(result["count"])
        if result["voter_ids"]:
            names = ", ".join(people.name_of(voter_id) for voter_id in result["voter_ids"])
            votes += f" ({escaped(names)})"
        rows.append(f"| {escaped(result['text'])} | {votes} |")
    return "\n".join([*rows, "", f"Participants: {poll['voter_count']}"])
