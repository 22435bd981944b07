"""What events make of an article's document: pure functions, the whole truth about the projection's content.

Content, likes, comments and moderation have versions of their own, and only what is newer is taken; so order between topics,
repetition and an origin's answer in between do no harm. A deletion leaves its version behind, and nothing older brings the
article back. People have documents of their own, and names are joined when an article is read.
"""

from datetime import UTC, datetime
from typing import Any

from board_events import article as article_types
from board_events import comment as comment_types
from board_events import user as user_types
from board_events.fields import OPTIONAL_POST_TEXTS, POST_HEADINGS
from board_rules.excerpts import excerpt
from servicekit.consuming.comparing import OwnerResponses
from servicekit.consuming.projecting import DocumentProjection, Handler
from servicekit.consuming.store import Change, Document
from servicekit.envelope import Envelope, format_time

# What is in a document has changed when this has: see `DocumentProjection`.
SHAPE = 7 + len(OPTIONAL_POST_TEXTS)
ARTICLE, USER = "article", "user"
# The whole text of an article has a part of its own, which short lists do without.
TEXT = "text"
# Parts for the lists alone: the writer, whose list a deleted article has to leave, and when the newest comment was written.
WRITER, LAST_COMMENT = "writer", "last_comment"
THREAD = ("comments", LAST_COMMENT)
# Whether the article is locked and pinned. Only those that have ever been have this part.
MODERATION = "moderation"
# The orders of a list: newest first; by the last comment or the creation; most likes first.
NEW, ACTIVE, LIKED = SORTS = ("new", "active", "liked")
ALL_BOARDS = "all"
CONTENT_FIELDS = ("board_id", *POST_HEADINGS, "writer_id", "created_at", "modified_at")
NOTHING: dict[str, Any] = {"version": 0}


def written(document: Document, envelope: Envelope) -> Document:
    # Otherwise each republish would bring back all texts that were dropped to save memory.
    if envelope.republished is not None and envelope.data["version"] == version(document.get("content")):
        return document
    return take_content(document, envelope.data)


def deleted(document: Document, envelope: Envelope) -> Document:
    data = envelope.data
    after = take(document, "content", {"version": data["version"], "deleted": True, "board_id": data["board_id"]})
    return {name: part for name, part in after.items() if name != TEXT} if is_deleted(after) else after


def liked(document: Document, envelope: Envelope) -> Document:
    return take_likes(document, envelope.data["like_count"], envelope.data["like_version"])


def moderated(document: Document, envelope: Envelope) -> Document:
    return take_moderation(document, envelope.data)


def commented(document: Document, envelope: Envelope) -> Document:
    data = envelope.data
    written_at = data["created_at"] if envelope.type == comment_types.CREATED else None
    return take_comments(document, data["comment_count"], data["comment_version"], written_at)


def comments_counted(document: Document, envelope: Envelope) -> Document:
    """It replaces the time of the last comment, which may be that of one that a restored database has lost."""
    data = envelope.data
    if data["comment_version"] < version(document.get("comments")):
        return document
    others = {name: part for name, part in document.items() if name != LAST_COMMENT}
    return take_comments(others, data["comment_count"], data["comment_version"], data["last_comment_at"])


def named(document: Document, envelope: Envelope) -> Document:
    return take(document, "account", {"version": envelope.data["version"], "name": envelope.data["name"]})


def left(document: Document, envelope: Envelope) -> Document:
    """The version stays, so that a repeated `user.created` does not bring the name back."""
    return take(document, "account", {"version": envelope.data["version"], "name": None})


HANDLERS: dict[str, Handler] = {
    article_types.CREATED: written,
    article_types.UPDATED: written,
    article_types.DELETED: deleted,
    # Readers who may still see it get it from the article service. Shown again, it has a newer version.
    article_types.HIDDEN: deleted,
    article_types.MODERATED: moderated,
    article_types.LIKED: liked,
    article_types.UNLIKED: liked,
    article_types.LIKES_COUNTED: liked,
    comment_types.CREATED: commented,
    comment_types.UPDATED: commented,
    comment_types.DELETED: commented,
    comment_types.COUNTED: comments_counted,
    user_types.CREATED: named,
    user_types.DELETED: left,
}


def take_content(document: Document | None, article: dict[str, Any]) -> Document:
    """`article`: as its service describes it, in an event or an answer; in a short list it has only an excerpt of its text."""
    known = take(document, WRITER, {"version": 1, "writer_id": article["writer_id"]})
    is_same = article["version"] == version(known.get("content"))
    # The text of an older article may have been dropped: see `tasks.prune`.
    if article["version"] < version(known.get("content")) or (is_same and (TEXT in known or "content" not in article)):
        return known
    content = {"version": article["version"], **_content_fields(article)}
    others = {name: part for name, part in known.items() if name != TEXT}
    if "content" not in article:
        return {**others, "content": {**content, "excerpt": article["excerpt"]}}
    text = {"version": article["version"], "content": article["content"]}
    return {**others, "content": {**content, "excerpt": excerpt(article["content"])}, TEXT: text}


def _content_fields(source: dict[str, Any]) -> dict[str, Any]:
    """Pick CONTENT_FIELDS. An optional text is empty where an event, a response or an older document does not have it."""
    return {name: source.get(name, "") if name in OPTIONAL_POST_TEXTS else source[name] for name in CONTENT_FIELDS}


def take_likes(document: Document | None, count: int, version: int) -> Document:
    return take(document, "likes", {"version": version, "count": count})


def take_moderation(document: Document, article: dict[str, Any]) -> Document:
    # An article service of the release before does not say it.
    if "moderation_version" not in article:
        return document
    found = {"version": article["moderation_version"], "locked": article["locked"], "pinned": article["pinned"]}
    return take(document, MODERATION, found)


def take_comments(document: Document | None, count: int, version: int, written_at: str | None) -> Document:
    """`written_at`: when the newest comment was written, or this one; it is a version as well."""
    after = take(document, "comments", {"version": version, "count": count})
    return take(after, LAST_COMMENT, {"version": _ms(written_at)}) if written_at is not None else after


def _ms(time: str) -> int:
    return round(datetime.fromisoformat(time).timestamp() * 1000)


def take_responses(document: Document | None, article: dict[str, Any], comments: dict[str, Any] | None) -> Document:
    """What the article and the comment service say; the latter may have said nothing."""
    after = take_likes(take_content(document, article), article["like_count"], article["like_version"])
    after = take_moderation(after, article)
    return _take_thread(after, comments) if comments is not None else after


def _take_thread(document: Document, comments: dict[str, Any]) -> Document:
    # A comment service of the release before does not say when.
    return take_comments(document, comments["comment_count"], comments["comment_version"], comments.get("last_comment_at"))


def take(document: Document | None, part: str, found: dict[str, Any]) -> Document:
    """Take a part over when it is newer than what is known."""
    known = document or {}
    if found["version"] <= version(known.get(part)):
        return known
    return {**known, part: found}


def expected(document: Document | None, answers: OwnerResponses) -> Document:
    """The document that the owners' answers imply, built by the same rules as from events."""
    article, comments, known = answers["article"], answers["comments"], document or {}
    assert comments is not None, "the comment service has a count for every id"
    # The count of a deleted or hidden article stays as its events have left it.
    thread = {name: known[name] for name in THREAD if name in known} if comments.get("withheld") else _take_thread({}, comments)
    if article is not None:
        made = take_responses(thread, article, None)
        has_text = TEXT in known or not is_known(document)
        return made if has_text else {name: part for name, part in made.items() if name != TEXT}
    # Gone at its origin: the likes are those it had, and its event has the next version.
    made = {name: part for name, part in known.items() if name not in (*THREAD, TEXT)}
    if is_known(document) and not is_deleted(known):
        content = known["content"]
        made["content"] = {"version": content["version"] + 1, "deleted": True, "board_id": content["board_id"]}
    return made | thread


def version(part: Any) -> int:
    """Of a part of a document."""
    return int((part or NOTHING).get("version", 0))


def is_known(document: Document | None) -> bool:
    """Whether the article itself has been heard of, be it that it was deleted."""
    return document is not None and "content" in document


def is_deleted(document: Document) -> bool:
    return bool(document["content"].get("deleted"))


def ends_before(article: dict[str, Any]) -> bool:
    """All articles are kept."""
    return False


def change(document: Document) -> Change:
    """The document with its places in the lists: a deleted article has none, one not heard of not either."""
    if not is_known(document):
        return Change(document)
    content = document["content"]
    scores = dict.fromkeys(SORTS) if is_deleted(document) else {sort: score(document, sort) for sort in SORTS}
    lists = (f"board:{content['board_id']}", ALL_BOARDS)
    places = {index(one, sort): place for one in lists for sort, place in scores.items()}
    if WRITER in document:
        places[f"writer:{document[WRITER]['writer_id']}"] = scores[NEW]
    if MODERATION in document:
        places[pinned_index(content["board_id"])] = scores[NEW] if document[MODERATION]["pinned"] else None
    return Change(document, places)


def index(listed: str, sort: str) -> str:
    """The name of the index that has a list in this order."""
    return listed if sort == NEW else f"{listed}:{sort}"


def pinned_index(board_id: str) -> str:
    return f"board:{board_id}:pinned"


def score(document: Document, sort: str) -> int:
    """Where an article is in such a list: the highest first, and of equal ones the newer."""
    if sort == ACTIVE:
        return max(_ms(document["content"]["created_at"]), version(document.get(LAST_COMMENT)))
    return int(document.get("likes", NOTHING).get("count", 0)) if sort == LIKED else 0


def live_update(document: Document) -> Document | None:
    """What pages that show the article right now want to know."""
    if not is_known(document):
        return None
    content = document["content"]
    return {
        "board_id": content["board_id"],
        "writer_id": content.get("writer_id"),
        "version": content["version"],
        "is_deleted": is_deleted(document),
        **moderation(document),
        **counts(document),
    }


def make_projection() -> DocumentProjection:
    """For the setting PROJECTION."""
    return DocumentProjection(SHAPE, HANDLERS, change, apart=(TEXT,), tell=live_update)


def counts(document: Document) -> dict[str, int]:
    likes, comments = document.get("likes", NOTHING), document.get("comments", NOTHING)
    return {
        "like_count": likes.get("count", 0),
        "like_version": likes["version"],
        "comment_count": comments.get("count", 0),
        "comment_version": comments["version"],
    }


def moderation(document: Document) -> dict[str, Any]:
    part = document.get(MODERATION, NOTHING)
    return {"locked": part.get("locked", False), "pinned": part.get("pinned", False), "moderation_version": part["version"]}


def summary(article_id: str, document: Document, writer: Document | None) -> dict[str, Any]:
    """The article as lists show it."""
    content, last = document["content"], version(document.get(LAST_COMMENT))
    return {
        "id": article_id,
        **_content_fields(content),
        # Documents of the oldest shape have the whole text here.
        "excerpt": content["excerpt"] if "excerpt" in content else excerpt(content["content"]),
        "writer_name": writer["account"]["name"] if writer is not None else None,
        "version": content["version"],
        **moderation(document),
        **counts(document),
        "last_comment_at": format_time(datetime.fromtimestamp(last / 1000, UTC)) if last else None,
    }


def text(document: Document) -> str | None:
    """The whole text of an article; None when it is not here."""
    part: dict[str, Any] = document[TEXT] if TEXT in document else document["content"]
    return part.get("content")
