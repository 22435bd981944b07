"""Pure functions that merge events and responses into read-view's `documents`, and that build lists and responses from those.

A part of a document is replaced only by a higher version (`take`; `take_article` and `take_thread` explain their
exceptions). So an event may come twice, a comment may come before its article, and a response of the article service may overtake
an event. A deletion leaves a part with its version (a tombstone), so an older event cannot bring the article back.

A user's name is in the user's own document, and is joined when an article is read.
"""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final, cast, final

from board_events.article import Moderated, Written
from board_events.fields import OPTIONAL_POST_TEXTS, POST_ATTRIBUTES, POST_HEADINGS, Post, PostSummary, post_attributes
from board_rules.excerpts import excerpt, first_picture
from servicekit.envelope import format_time
from servicekit.ids import is_imported
from servicekit.projections import Change
from servicekit.projections.comparing import OwnerResponses

from read_view import likers
from read_view.documents import Content, Counter, Document, Moderation, Part, PartName, Text, Writer

# The version of the documents' format. When it grows, the worker rebuilds the projection from the log. Raise the first number
# when you change the parts or the indexes, or add a handler; a new text or attribute of articles raises the sum by itself.
SHAPE = 13 + len(OPTIONAL_POST_TEXTS) + len(POST_ATTRIBUTES)
ARTICLE, USER = "article", "user"
# The names of some parts of a `Document`.
TEXT: Final = "text"
WRITER: Final = "writer"
LAST_COMMENT: Final = "last_comment"
MODERATION: Final = "moderation"
THREAD: Final = ("comments", LAST_COMMENT)  # The parts that come from the comment service.
# The sort orders of a list: by age, by the time of the last comment (or else of the creation), and by the number of likes.
NEW, ACTIVE, LIKED = SORTS = ("new", "active", "liked")
ALL_BOARDS = "all"
CONTENT_FIELDS = ("board_id", *POST_HEADINGS, "writer_id", "created_at", "modified_at")
# These stand in for parts that a document does not have.
NO_COUNT = Counter(version=0, count=0)
NOT_MODERATED = Moderation(version=0, locked=False, pinned=False)


@final
class ShortItem(PostSummary):
    """An item of a short list of the article service, which has an excerpt in place of the content."""

    excerpt: str


def take(document: Document | None, part: PartName, found: Part) -> Document:
    """Return the document with `found` as this part if its version is higher, and otherwise unchanged."""
    stored = document or {}
    if found["version"] <= version(stored.get(part)):
        return stored
    return cast("Document", {**stored, part: found})


def without(document: Document, *parts: PartName) -> Document:
    return cast("Document", {name: part for name, part in document.items() if name not in parts})


def take_article(document: Document | None, article_id: str, article: Written | Post | ShortItem) -> Document:
    """Merge an article from an event or from a response of the article service."""
    # Only an imported article changes its writer: when an account takes it over, or when a later import corrects it.
    writer_version = article["version"] if is_imported(article_id) else 1
    stored = take(document, WRITER, Writer(version=writer_version, writer_id=article["writer_id"]))
    is_same_version = article["version"] == version(stored.get("content"))
    # Ignore an older version. Take the same version again only if it brings a text that is missing here (see `tasks.prune`).
    if article["version"] < version(stored.get("content")) or (is_same_version and (TEXT in stored or "content" not in article)):
        return stored
    content = cast("Content", {"version": article["version"], **_content_fields(article)})
    result = without(stored, TEXT)
    if "content" in article:
        content["excerpt"] = excerpt(article["content"])
        if picture := first_picture(article["content"]):
            content["picture"] = picture
        result[TEXT] = Text(version=article["version"], content=article["content"])
    else:
        content["excerpt"] = article["excerpt"]
    result["content"] = content
    return result


def _content_fields(source: Mapping[str, Any]) -> dict[str, Any]:
    """Pick CONTENT_FIELDS and the attributes from an event, a response or a document. A missing optional text becomes empty."""
    fields = {name: source.get(name, "") if name in OPTIONAL_POST_TEXTS else source[name] for name in CONTENT_FIELDS}
    flags = {name: source.get(name, False) for name in ("has_poll", "edited_by_staff", "is_emptied")}
    return {**fields, **flags, **post_attributes(source)}


def take_likes(document: Document | None, count: int, version: int) -> Document:
    return take(document, "likes", Counter(version=version, count=count))


def take_moderation(document: Document, article: Moderated | Post | ShortItem) -> Document:
    if article["moderation_version"] == 0:  # Staff have never locked or pinned it.
        return document
    part = Moderation(version=article["moderation_version"], locked=article["locked"], pinned=article["pinned"])
    return take(document, MODERATION, part)


def take_comments(document: Document | None, count: int, version: int, written_at: str | None) -> Document:
    """Merge a comment count. `written_at` is the time of a comment, which is kept if it is the latest one so far."""
    result = take(document, "comments", Counter(version=version, count=count))
    return take(result, LAST_COMMENT, Part(version=_ms(written_at))) if written_at is not None else result


def take_thread(document: Document, thread: Mapping[str, Any]) -> Document:
    """Merge the count and the time of the newest comment, from an event or a response of the comment service.

    The time moves back when that comment is deleted or hidden, or when a restored database lacks it.
    """
    count, thread_version = thread["comment_count"], thread["comment_version"]
    if "last_comment_at" not in thread:  # It is from an older release, where only a new comment has a time.
        return take_comments(document, count, thread_version, thread.get("created_at"))
    if thread_version < version(document.get("comments")):
        return document
    return take_comments(without(document, LAST_COMMENT), count, thread_version, thread["last_comment_at"])


def _ms(time: str) -> int:
    return round(datetime.fromisoformat(time).timestamp() * 1000)


def take_responses(document: Document | None, article: dict[str, Any], comments: dict[str, Any] | None) -> Document:
    """Merge the responses of the article and comment services. `comments` is None if the latter did not respond."""
    post = cast("Post | ShortItem", article)
    result = take_article(document, post["id"], post)
    result = take_likes(result, post["like_count"], post["like_version"])
    result = take_moderation(result, post)
    return take_thread(result, comments) if comments is not None else result


def expected(document: Document | None, answers: OwnerResponses) -> Document:
    """Build the document that the owning services' responses imply. `tasks.compare` repairs the parts that differ from it."""
    article, comments = answers["article"], answers["comments"]
    stored = document or {}
    assert comments is not None, "the comment service has a count for every id"
    # The comment service withholds the count of a deleted or hidden article, so that count stays as its events left it.
    stored_thread = cast("Document", {name: stored[name] for name in THREAD if name in stored})
    thread = stored_thread if comments.get("withheld") else take_thread({}, comments)
    if article is not None:
        result = take_responses(thread, article, None)
        # If the stored text was pruned, leave the text out, so that the repair does not bring it back.
        has_text = TEXT in stored or not is_known(document)
        return result if has_text else without(result, TEXT)
    # The article is deleted or hidden. Its likes stay, and the tombstone gets the lowest version that its event can have.
    result = without(stored, *THREAD, TEXT)
    if is_known(document) and not is_deleted(stored):
        content = stored["content"]
        result["content"] = Content(version=content["version"] + 1, deleted=True, board_id=content["board_id"])
    return result | thread


def version(part: Any) -> int:
    return int(part.get("version", 0)) if part else 0


def is_known(document: Document | None) -> bool:
    """Whether the document has the article's content or its tombstone. It may have only counts, if those arrived first."""
    return document is not None and "content" in document


def is_deleted(document: Document) -> bool:
    return bool(document["content"].get("deleted"))


def is_listed(document: Document) -> bool:
    """Whether lists have the article. An emptied one stays only for its comments, so it is listed while it has visible ones."""
    has_comments = document.get("comments", NO_COUNT)["count"] > 0
    return not is_deleted(document) and (has_comments or not document["content"].get("is_emptied"))


def ends_before(article: dict[str, Any]) -> bool:
    """Whether the comparison may stop at this article because older ones are not kept. This projection keeps all."""
    return False


def change(document: Document) -> Change:
    """Return the document with its score in each index (a sorted set in Valkey). The score None removes it from an index.

    So an article leaves all lists unless it `is_listed`. One of which only counts are known is in none yet. The ids of its
    likers are erased with the article, and also when they are out of step with its count.
    """
    if not is_known(document):
        return Change(document, drops_entries=likers.are_out_of_step(document))
    content = document["content"]
    scores = {sort: score(document, sort) for sort in SORTS} if is_listed(document) else dict.fromkeys(SORTS)
    lists = (f"board:{content['board_id']}", ALL_BOARDS)
    places = {index(list_name, sort): place for list_name in lists for sort, place in scores.items()}
    if WRITER in document:
        places[f"writer:{document[WRITER]['writer_id']}"] = scores[NEW]
    if MODERATION in document:
        for board_id in (content["board_id"], None):
            places[pinned_index(board_id)] = scores[NEW] if document[MODERATION]["pinned"] else None
    return Change(document, places, drops_entries=is_deleted(document) or likers.are_out_of_step(document))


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
    return int(document.get("likes", NO_COUNT).get("count", 0)) if sort == LIKED else 0


def live_update(document: Document) -> dict[str, Any] | None:
    """Build the message that is published in Valkey after an event. The web service passes it on to open pages."""
    if not is_known(document):
        return None
    content = document["content"]
    return {
        "board_id": content["board_id"],
        "writer_id": content.get("writer_id"),
        "version": content["version"],
        "is_deleted": is_deleted(document),
        "is_listed": is_listed(document),
        **moderation(document),
        **counts(document),
    }


def counts(document: Document) -> dict[str, int]:
    likes, comments = document.get("likes", NO_COUNT), document.get("comments", NO_COUNT)
    return {
        "like_count": likes.get("count", 0),
        "like_version": likes["version"],
        "comment_count": comments.get("count", 0),
        "comment_version": comments["version"],
    }


def moderation(document: Document) -> dict[str, Any]:
    part = document.get(MODERATION, NOT_MODERATED)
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
    part = document[TEXT] if TEXT in document else document["content"]
    return part.get("content")
