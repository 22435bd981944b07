"""Checks the results of a lagging projection with the article service, so that nothing deleted, hidden or edited away is served.

Nothing is written to the projection, so new articles, counts and the order of a list still wait for the consumer.
"""

from typing import Any

from board_rules.reading.lag import States, current_articles
from board_rules.reading.policy import Scope
from servicekit.rest.problems import Unavailable

from read_view import projection
from read_view.results import Result

Item = dict[str, Any]


def confirm_list(result: Result, scope: Scope, board_id: str | None) -> Result:
    """Confirm a list if it needs that, and add `may_be_stale`. `board_id` is None unless it is the list of one board."""
    body = result.body | {"may_be_stale": False}
    if not result.provenance.needs_confirming:
        return Result(body, result.provenance)
    ids = [item["id"] for item in (*body["items"], *body.get("pinned", ()))]
    try:
        articles = current_articles(ids)
    except Unavailable:
        return Result(body | {"may_be_stale": True}, result.provenance)
    for name in body.keys() & {"items", "pinned"}:
        # An article may have moved to a private board, or out of this list's board.
        readable_items = [item for item in _current_items(body[name], articles) if scope.may_read_board(item["board_id"])]
        body[name] = [item for item in readable_items if board_id in (None, item["board_id"])]
    if "deleted" in body:
        body["deleted"] = body["deleted"] + [article_id for article_id in ids if int(article_id) not in articles]
    body["total"] -= len(result.body["items"]) - len(body["items"])
    return Result(body, result.provenance)


def confirm_article(item: Item) -> Item | None:
    """Return the article with its current text, or None if it is deleted or hidden. Without its owner it is `may_be_stale`."""
    try:
        articles = current_articles([item["id"]])
    except Unavailable:
        return item | {"may_be_stale": True}
    return next(iter(_current_items([item], articles)), None)


def _current_items(items: list[Item], articles: States) -> list[Item]:
    return [_updated(item, articles[int(item["id"])]) for item in items if int(item["id"]) in articles]


def _updated(item: Item, article: dict[str, Any]) -> Item:
    """Replace an outdated item's fields by those of the owner's article, and keep what the article service does not know."""
    if item["version"] == article["version"]:
        return item
    document = projection.take_responses(None, article, None)
    current = projection.summary(item["id"], document, None)
    for name in ("comment_count", "comment_version", "last_comment_at"):
        current[name] = item[name]
    if current["writer_id"] == item["writer_id"]:
        current["writer_name"] = item["writer_name"]
    current["content"] = projection.text(document)
    return {name: current.get(name, value) for name, value in item.items()}
