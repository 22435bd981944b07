"""Adds examples that work as they stand to the joined OpenAPI document.

Ids differ on every board, so they are looked up for each request, among what its reader may read. No example names an existing
post or comment to change, hide or delete: for staff, that would be one click away from harming a member's text.
"""

from contextlib import suppress
from dataclasses import dataclass

from servicekit.rest.problems import Unavailable

from board_web.forum.api_docs.joining import BOARD_SERVICES, Json, Operation, operations
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused

POSTS_SEARCHED = 50
# The writes that may have real ids in their paths, because they harm nobody's text.
HARMLESS_WRITES = ("/likes/me", "/views", "/v1/mutes/", "/v1/follows/", "/v1/threads/", "/v1/saved/")


@dataclass
class Ids:
    """What the examples refer to. An id is None if the board has no such thing, or its service is down."""

    board: str | None = None
    article: str | None = None
    comment: str | None = None
    writer: str | None = None
    article_with_poll: str | None = None


def find_ids() -> Ids:
    """Find a board on which members may post, and a recent post that takes comments, preferably one that has some."""
    ids = Ids()
    with suppress(Refused, Unavailable):
        open_boards = [shown for shown in board.boards.for_people() if not shown["staff_only"]]
        if open_boards:
            ids.board = open_boards[0]["id"]
        recent_posts = board.articles(board_id=None, page_size=POSTS_SEARCHED)["items"]
        open_posts = [post for post in recent_posts if not post.get("locked")]
        if not open_posts:
            return ids
        ids.article_with_poll = next((post["id"] for post in open_posts if post.get("has_poll")), None)
        discussed = max(open_posts, key=lambda post: post["comment_count"])
        ids.article = discussed["id"]
        ids.writer = discussed["writer_id"]
        ids.comment = board.last_comment_id(int(ids.article), user=None)
    return ids


def add_to(document: Json, ids: Ids) -> None:
    """Add examples of request bodies and of required parameters. A user's service keeps those that it declares itself."""
    bodies = _bodies(ids)
    for operation in operations(document["paths"]):
        if operation.fields["x-service"] not in BOARD_SERVICES:
            continue
        body = bodies.get(operation.fields["operationId"])
        if body is not None:
            operation.fields["requestBody"]["content"]["application/json"]["example"] = body
        values = _parameters(operation, ids)
        for parameter in operation.fields.get("parameters", []):
            if parameter.get("required") and values.get(parameter["name"]):
                parameter["example"] = values[parameter["name"]]


def _bodies(ids: Ids) -> dict[str, Json]:
    """Return the bodies by operation id. Without one, Swagger UI would fill every optional field with a random value."""
    board_id = ids.board or "1"
    return {
        "articles_create": {"board_id": board_id, "title": "Hello from the API", "content": "My **first** post."},
        "articles_partial_update": {"title": "Hello again"},
        "comments_create": {"article_id": ids.article or "1", "content": "A comment from the API."},
        "comments_partial_update": {"content": "A better comment."},
        "articles_votes_me_update": {"choices": [0], "version": 1},
        # The password is too common to sign up with, so that no board gets an account with a published password.
        "accounts_create": {"name": "your-name", "password": "password"},
        "tokens_create": {"name": "your-name", "password": "password"},
        "tokens_refresh_create": {"refresh_token": "your-refresh-token"},
        "tokens_revoke_create": {"refresh_token": "your-refresh-token"},
        "accounts_me_name_update": {"name": "your-new-name", "password": "password"},
        "accounts_me_password_update": {"password": "your-password", "new_password": "password"},
        "accounts_me_deletion_create": {"password": "your-password"},
        "notifications_read_create": {},
        "notifications_seen_create": {},
        "thread_read": {},
        "reports_create": {"kind": "article", "subject_id": "1", "reason": "spam"},
        "boards_create": {"slug": "books", "name_ko": "책", "name_en": "Books"},
        "boards_partial_update": {"description": "What we are reading."},
        "articles_board_update": {"board_id": board_id, "reason": "It fits better there."},
    }


def _parameters(operation: Operation, ids: Ids) -> dict[str, str | None]:
    """Return this operation's example values by the names of parameters."""
    if operation.method != "get" and not any(part in operation.path for part in HARMLESS_WRITES):
        return {}
    values = {"article_id": ids.article, "ids": ids.article, "subject_id": ids.article, "comment_id": ids.comment, "q": "django"}
    if operation.path.endswith("/poll"):
        values["article_id"] = ids.article_with_poll
    if operation.path.startswith("/v1/follows/boards/"):
        values["subject_id"] = ids.board
    if operation.path.startswith("/v1/members"):
        values["ids"] = values["user_id"] = ids.writer
    # A writer's other lists are for that person and staff.
    if operation.fields["x-service"] in ("read-view", "comment"):
        values["writer_id"] = ids.writer
    return values
