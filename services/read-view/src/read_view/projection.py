"""Pure functions that apply each Kafka event to the document that read-view keeps in Valkey for an article or a user.

A document is a dict of parts, and each part has a version of its own:

    {"content": {"version": 3, "title": ...}, "text": {"version": 3, ...}, "likes": {"version": 8, "count": 6}, ...}

A part is replaced only by a higher version (`take`; `take_content` and `comments_counted` explain their exceptions). So an event
may come twice, a comment may come before its article, and a response of the article service may overtake an event. A deletion
leaves a part with its version (a tombstone), so an older event cannot bring the article back. The handlers are idempotent.

A user's name is in the user's own document, and is joined when an article is read.
"""

from datetime import UTC, datetime
from typing import Any

from board_events import article as article_types
from board_events import comment as comment_types
from board_events import user as user_types
from board_events.fields import OPTIONAL_POST_TEXTS, POST_HEADINGS
from board_rules.excerpts import excerpt, first_picture
from servicekit.consuming.comparing import OwnerResponses
from servicekit.consuming.projecting import DocumentProjection, Handler
from servicekit.consuming.store import Change, Document
from servicekit.envelope import Envelope, format_time
from servicekit.ids import is_imported

# The version of the documents' format. When it grows, the worker rebuilds the projection from the log. Raise the first number
# when you change the parts, the indexes or HANDLERS; a new optional text field of articles raises the sum by itself.
SHAPE = 9 + len(OPTIONAL_POST_TEXTS)
ARTICLE, USER = "article", "user"
# The part with the whole text. It is stored under a key of its own, so that lists need not load it and `tasks.prune` can drop it.
TEXT = "text"
WRITER = "writer"  # A part of its own, because a tombstone has no writer, and the article must still leave its writer's list.
LAST_COMMENT = "last_comment"  # Its version is the newest comment's time in milliseconds, so that `take` keeps the latest time.
THREAD = ("comments", LAST_COMMENT)  # The parts that come from the comment service.
# The part that says whether the article is locked and pinned. An article that never was either has none.
MODERATION = "moderation"
# The sort orders of a list: by age, by the time of the last comment (or else of the creation), and by the number of likes.
NEW, ACTIVE, LIKED = SORTS = ("new", "active", "liked")
ALL_BOARDS = "all"
CONTENT_FIELDS = ("board_id", *POST_HEADINGS, "writer_id", "created_at", "modified_at")
NOTHING: dict[str, Any] = {"version": 0}  # Stands in for a part that a document does not have.


def written(document: Document, envelope: Envelope) -> Document:
    # A republish sends every article again. Merging an unchanged one would bring back a text that was pruned to save memory.
    if envelope.republished is not None and envelope.data["version"] == version(document.get("content")):
        return document
    return take_content(document, envelope.data)


def deleted(document: Document, envelope: Envelope) -> Document:  # Replaces the content by a tombstone, and drops the text.
    data = envelope.data
    result = take(document, "content", {"version": data["version"], "deleted": True, "board_id": data["board_id"]})
    return {name: part for name, part in result.items() if name != TEXT} if is_deleted(result) else result


def liked(document: Document, envelope: Envelope) -> Document:
    return take_likes(document, envelope.data["like_count"], envelope.data["like_version"])


def moderated(document: Document, envelope: Envelope) -> Document:
    return take_moderation(document, envelope.data)


def commented(document: Document, envelope: Envelope) -> Document:
    data = envelope.data
    written_at = data["created_at"] if envelope.type == comment_types.CREATED else None
    return take_comments(document, data["comment_count"], data["comment_version"], written_at)


def comments_counted(document: Document, envelope: Envelope) -> Document:
    """Merge a republished count. It may move the last comment's time back, because a restored database can lack that comment."""
    data = envelope.data
    if data["comment_version"] < version(document.get("comments")):
        return document
    other_parts = {name: part for name, part in document.items() if name != LAST_COMMENT}
    return take_comments(other_parts, data["comment_count"], data["comment_version"], data["last_comment_at"])


def named(document: Document, envelope: Envelope) -> Document:  # Stores the name of a new account.
    return take(document, "account", {"version": envelope.data["version"], "name": envelope.data["name"]})


def left(document: Document, envelope: Envelope) -> Document:
    """Forget the name of a deleted account. The version stays, so that a repeated `user.created` does not bring it back."""
    return take(document, "account", {"version": envelope.data["version"], "name": None})


HANDLERS: dict[str, Handler] = {
    article_types.CREATED: written,
    article_types.UPDATED: written,
    article_types.DELETED: deleted,
    # A hidden article is treated as deleted; its author and staff read it from the article service. When it is shown again,
    # `article.updated` has a higher version than the tombstone.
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
    """Merge an article from an event or from a response. An item of a short list has an `excerpt` in place of `content`."""
    # Only an imported article changes its writer: when an account takes it over, or when a later import corrects it.
    writer_version = article["version"] if is_imported(article.get("article_id") or article["id"]) else 1
    stored = take(document, WRITER, {"version": writer_version, "writer_id": article["writer_id"]})
    is_same_version = article["version"] == version(stored.get("content"))
    # Ignore an older version. Take the same version again only if it brings a text that is missing here (see `tasks.prune`).
    if article["version"] < version(stored.get("content")) or (is_same_version and (TEXT in stored or "content" not in article)):
        return stored
    content = {"version": article["version"], **_content_fields(article)}
    other_parts = {name: part for name, part in stored.items() if name != TEXT}
    if "content" not in article:
        return {**other_parts, "content": {**content, "excerpt": article["excerpt"]}}
    text = {"version": article["version"], "content": article["content"]}
    if picture := first_picture(article["content"]):
        content["picture"] = picture
    return {**other_parts, "content": {**content, "excerpt": excerpt(article["content"])}, TEXT: text}


def _content_fields(source: dict[str, Any]) -> dict[str, Any]:
    """Pick CONTENT_FIELDS. An optional text is empty where an event, a response or an older document does not have it."""
    fields = {name: source.get(name, "") if name in OPTIONAL_POST_TEXTS else source[name] for name in CONTENT_FIELDS}
    return fields | {"has_poll": source.get("has_poll", False)}


def take_likes(document: Document | None, count: int, version: int) -> Document:
    return take(document, "likes", {"version": version, "count": count})


def take_moderation(document: Document, article: dict[str, Any]) -> Document:
    # During an upgrade, an older article service does not send these fields.
    if "moderation_version" not in article:
        return document
    part = {"version": article["moderation_version"], "locked": article["locked"], "pinned": article["pinned"]}
    return take(document, MODERATION, part)


def take_comments(document: Document | None, count: int, version: int, written_at: str | None) -> Document:
    """Merge a comment count. `written_at` is the time of a comment, which is kept if it is the latest one so far."""
    result = take(document, "comments", {"version": version, "count": count})
    return take(result, LAST_COMMENT, {"version": _ms(written_at)}) if written_at is not None else result


def _ms(time: str) -> int:
    return round(datetime.fromisoformat(time).timestamp() * 1000)


def take_responses(document: Document | None, article: dict[str, Any], comments: dict[str, Any] | None) -> Document:
    """Merge the responses of the article and comment services. `comments` is None if the latter did not respond."""
    result = take_likes(take_content(document, article), article["like_count"], article["like_version"])
    result = take_moderation(result, article)
    return _take_thread(result, comments) if comments is not None else result


def _take_thread(document: Document, comments: dict[str, Any]) -> Document:
    # During an upgrade, an older comment service does not send `last_comment_at`.
    return take_comments(document, comments["comment_count"], comments["comment_version"], comments.get("last_comment_at"))


def take(document: Document | None, part: str, found: dict[str, Any]) -> Document:
    """Return the document with `found` as this part if its version is higher, and otherwise unchanged."""
    stored = document or {}
    if found["version"] <= version(stored.get(part)):
        return stored
    return {**stored, part: found}


def expected(document: Document | None, answers: OwnerResponses) -> Document:
    """Build the document that the owning services' responses imply. `tasks.compare` repairs the parts that differ from it."""
    article, comments = answers["article"], answers["comments"]
    stored = document or {}
    assert comments is not None, "the comment service has a count for every id"
    # The comment service withholds the count of a deleted or hidden article, so that count stays as its events left it.
    thread = {name: stored[name] for name in THREAD if name in stored} if comments.get("withheld") else _take_thread({}, comments)
    if article is not None:
        result = take_responses(thread, article, None)
        # If the stored text was pruned, leave the text out, so that the repair does not bring it back.
        has_text = TEXT in stored or not is_known(document)
        return result if has_text else {name: part for name, part in result.items() if name != TEXT}
    # The article is deleted or hidden. Its likes stay, and the tombstone gets the lowest version that its event can have.
    result = {name: part for name, part in stored.items() if name not in (*THREAD, TEXT)}
    if is_known(document) and not is_deleted(stored):
        content = stored["content"]
        result["content"] = {"version": content["version"] + 1, "deleted": True, "board_id": content["board_id"]}
    return result | thread


def version(part: Any) -> int:
    return int((part or NOTHING).get("version", 0))


def is_known(document: Document | None) -> bool:
    """Whether the document has the article's content or its tombstone. It may have only counts, if those arrived first."""
    return document is not None and "content" in document


def is_deleted(document: Document) -> bool:
    return bool(document["content"].get("deleted"))


def ends_before(article: dict[str, Any]) -> bool:
    """Whether the comparison may stop at this article because older ones are not kept. This projection keeps all."""
    return False


def change(document: Document) -> Change:
    """Return the document with its score in each index (a sorted set in Valkey). The score None removes it from an index.

    So a deleted article leaves all lists. An article of which only counts are known is in none yet.
    """
    if not is_known(document):
        return Change(document)
    content = document["content"]
    scores = dict.fromkeys(SORTS) if is_deleted(document) else {sort: score(document, sort) for sort in SORTS}
    lists = (f"board:{content['board_id']}", ALL_BOARDS)
    places = {index(list_name, sort): place for list_name in lists for sort, place in scores.items()}
    if WRITER in document:
        places[f"writer:{document[WRITER]['writer_id']}"] = scores[NEW]
    if MODERATION in document:
        for board_id in (content["board_id"], None):
            places[pinned_index(board_id)] = scores[NEW] if document[MODERATION]["pinned"] else None
    return Change(document, places)


def index(listed: str, sort: str) -> str:  # The name of the sorted set for a list, such as "board:3", in a sort order.
    return listed if sort == NEW else f"{listed}:{sort}"


def pinned_index(board_id: str | None) -> str:
    return f"{ALL_BOARDS}:pinned" if board_id is None else f"board:{board_id}:pinned"


def score(document: Document, sort: str) -> int:
    """Return the article's score in an index. Lists start with the highest score, and among equal ones with the highest id.

    So for the order NEW all scores are 0, and the id alone decides.
    """
    if sort == ACTIVE:
        return max(_ms(document["content"]["created_at"]), version(document.get(LAST_COMMENT)))
    return int(document.get("likes", NOTHING).get("count", 0)) if sort == LIKED else 0


def live_update(document: Document) -> Document | None:
    """Build the message that is published in Valkey after an event. The web service passes it on to open pages."""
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


def make_projection() -> DocumentProjection:  # The setting PROJECTION names this function.
    return DocumentProjection(SHAPE, HANDLERS, change, apart=(TEXT,), tell=live_update)  # `apart`: parts under their own keys.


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
    """Build the item that lists have for an article. `writer` is the user's document, or None if that has not arrived yet."""
    content, last_comment_ms = document["content"], version(document.get(LAST_COMMENT))
    return {
        "id": article_id,
        **_content_fields(content),
        # Until a rebuild ends, documents may have the oldest format: no excerpt, and the whole text in the part "content".
        "excerpt": content["excerpt"] if "excerpt" in content else excerpt(content["content"]),
        "picture": content.get("picture"),
        "writer_name": writer["account"]["name"] if writer is not None else None,
        "version": content["version"],
        **moderation(document),
        **counts(document),
        "last_comment_at": format_time(datetime.fromtimestamp(last_comment_ms / 1000, UTC)) if last_comment_ms else None,
    }


def text(document: Document) -> str | None:
    """Return the whole text of an article, or None if it was pruned or only an excerpt is known."""
    part: dict[str, Any] = document[TEXT] if TEXT in document else document["content"]
    return part.get("content")
