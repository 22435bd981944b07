"""The counts and states that the REST API must report, by route. It does no I/O.

A count has no marker, so a hidden or private text that is counted leaks unnoticed unless the number is compared.
"""

from collections import Counter
from collections.abc import Callable
from datetime import datetime
from typing import Any

from model import routes
from model.club import Post
from model.routes import Visit

HOME_POPULAR = 5
Json = dict[str, Any]
# A function returns what the response says and what the model says. The response is None if the request was refused.
Comparison = Callable[[Visit, Json | None], tuple[object, object]]


def of_post(post: Post, shown: Json) -> tuple[Json, Json]:
    """Compare the fields that `shown` has. The article service knows nothing of comments."""
    facts = {
        "board_id": post.board.id,
        "writer_id": post.writer.id,
        "like_count": len(post.likes),
        "comment_count": len(post.shown_comments),
        "locked": post.is_locked,
        "pinned": post.is_pinned,
        "has_poll": post.poll is not None,
        "edited_by_staff": post.edited_by_staff,
    }
    if post.writer.is_renamed and not post.writer.has_left:
        facts["writer_name"] = post.writer.name
    names = facts.keys() & shown.keys()
    return {name: shown[name] for name in names}, {name: facts[name] for name in names}


def _may_read(visit: Visit) -> bool:
    return visit.club.may_read(visit.reader, visit.post)


def _likes(visit: Visit, body: Json | None) -> tuple[object, object]:
    return body and body["like_count"], len(visit.post.likes) if _may_read(visit) else None


def _own_like(visit: Visit, body: Json | None) -> tuple[object, object]:
    return body and body["liked"], visit.reader in visit.post.likes if visit.reader.is_active and _may_read(visit) else None


def _comment_count(visit: Visit, body: Json | None) -> tuple[object, object]:
    return body and body["comment_count"], len(visit.post.shown_comments) if _may_read(visit) else None


def _comment_counts(visit: Visit, body: Json | None) -> tuple[object, object]:
    return body["items"][0]["comment_count"] if body else 0, len(visit.post.shown_comments) if _may_read(visit) else 0


def _comment_mark(visit: Visit, body: Json | None) -> tuple[object, object]:
    marks = {comment.id: comment.edited_by_staff for comment in visit.post.comments}
    return body and body["edited_by_staff"], body and marks[body["id"]]


def _new_comments(visit: Visit, body: Json | None) -> tuple[object, object]:
    comments = visit.post.shown_comments if _may_read(visit) else []
    shown = {item["writer_id"]: item["count"] for item in body["items"]} if body else {}
    return shown, dict(Counter(comment.writer.id for comment in comments))


def _total_of(route: str) -> Comparison:
    return lambda visit, body: (body["total"] if body else 0, len(routes.LISTS[route].allowed(visit)))


def _ranking_of(route: str) -> Comparison:
    def compare(visit: Visit, body: Json | None) -> tuple[object, object]:
        expected = [
            {"rank": rank, "article_id": post.id, **post.ranked_counts}
            for rank, post in enumerate(routes.LISTS[route].allowed(visit), start=1)
        ]
        names = ("rank", "article_id", "like_count", "comment_count", "viewer_count", "score")
        return [{name: item[name] for name in names} for item in body["items"]] if body else [], expected

    return compare


def _scores(visit: Visit, body: Json | None) -> tuple[object, object]:
    shown = [(item["article"]["id"], item["score"]) for item in body["items"]] if body else []
    return shown, [(post.id, post.ranked_counts["score"]) for post in routes.LISTS["web /v1/lists/popular"].allowed(visit)]


def _popular_at_home(visit: Visit, body: Json | None) -> tuple[object, object]:
    shown = [(item["article_id"], item["score"]) for item in body["popular"] or []] if body else []
    posts = routes.LISTS["web /popular/{day}"].allowed(visit)[:HOME_POPULAR]
    return shown, [(post.id, post.ranked_counts["score"]) for post in posts]


def _hits(visit: Visit, body: Json | None) -> tuple[object, object]:
    return body["count"] if body else 0, sum(bool(text.content) for text in visit.listed(visit.post, *visit.post.comments))


def _poll(visit: Visit, body: Json | None) -> tuple[object, object]:
    poll = visit.post.poll
    if body is None or poll is None or not _may_read(visit):
        return body is not None, poll is not None and _may_read(visit)
    results = [
        {
            "text": option,
            "count": len(voters := poll.voters_of(option)) + poll.anonymized_count(option),
            "voter_ids": [voter.id for voter in voters if poll.names_shown],
            "is_chosen": visit.reader in voters,
        }
        for option in poll.options
    ]
    facts = {name: getattr(poll, name) for name in ("question", "multiple", "names_shown", "closes_at")}
    facts |= {"is_open": visit.post.takes_votes, "voter_count": poll.voter_count, "results": results}
    closes_at = body["closes_at"] and datetime.fromisoformat(body["closes_at"])
    return {name: body[name] for name in facts} | {"closes_at": closes_at}, facts


def _own_votes(visit: Visit, body: Json | None) -> tuple[object, object]:
    """Staff are refused too, because a poll may hide its names."""
    shown = body and {item["article_id"]: set(item["options"]) for item in body["items"]}
    return shown, visit.club.votes_of(visit.reader) if visit.reader is visit.text.writer else None


def _manifest(visit: Visit, body: Json | None) -> tuple[object, object]:
    return body and visit.club.name and body["name"], visit.club.name


OF_LIKES: dict[str, Comparison] = {
    "article /v1/articles/{article_id}/likes": _likes,
    "article /v1/articles/{article_id}/likes/me": _own_like,
}
OF_COMMENTS: dict[str, Comparison] = {
    "comment /v1/comments": _comment_count,
    "comment /v1/articles/{article_id}/comment-count": _comment_count,
    "comment /v1/comment-counts": _comment_counts,
    "comment /v1/comment-counts/new": _new_comments,
}
POLL = "article /v1/articles/{article_id}/poll"
RANKING = "popular /v1/popular?period=7d"
COMPARED: dict[str, Comparison] = {
    **OF_LIKES,
    **OF_COMMENTS,
    POLL: _poll,
    "comment /v1/comments/{comment_id}": _comment_mark,
    "article /v1/writers/{writer_id}/votes": _own_votes,
    "article /v1/articles/total": _total_of("article /v1/articles"),
    "read-view /v1/articles": _total_of("read-view /v1/articles"),
    "read-view /v1/writers/{writer_id}/articles": _total_of("read-view /v1/writers/{writer_id}/articles"),
    **{route: _ranking_of(route) for route in routes.LISTS if route.startswith("popular ")},
    "web /v1/home": _popular_at_home,
    "web /v1/lists/popular": _scores,
    "search /v1/search": _hits,
    "web /manifest.webmanifest": _manifest,
    "web /v1/site": lambda visit, body: (body["time_zone"] if body else visit.club.zone, visit.club.zone),
}
