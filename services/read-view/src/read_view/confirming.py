"""Checks the results of a lagging projection with the article service, so that nothing deleted, hidden or edited away is served.

While that service is down, the articles that it has noted as changed are left out.
Nothing is written to the projection, so new articles, counts and the order of a list still wait for the consumer.
"""

from dataclasses import replace
from typing import Any

from board_rules.reading import lag
from board_rules.reading.policy import Scope
from servicekit.rest.problems import Unavailable

from read_view import projection
from read_view.results import Provenance, Result

Item = dict[str, Any]


def confirm_list(result: Result, scope: Scope, board_id: str | None) -> Result:
    """Confirm a list if it needs that, and add `may_be_stale`. `board_id` is None unless it is the list of one board.

    Raises Unavailable if neither the article service nor its notes can say which articles have changed.
    """
    body = result.body | {"may_be_stale": False}
    items = [*body["items"], *body.get("pinned", ())]
    if not result.provenance.needs_confirming and not any(map(is_outdated, items)):
        return Result(body, result.provenance)
    try:
        articles = lag.current_articles(item["id"] for item in items)
        removed_ids = [item["id"] for item in items if int(item["id"]) not in articles]
    except Unavailable:
        lag.require_notes(result.provenance.lag_ms, lag.ARTICLE_SERVICE)
        articles = {int(item["id"]): item for item in items if not is_outdated(item)}  # Each copy stands in for its article.
        removed_ids = [item["id"] for item in items if _is_removed(item)]
        body["may_be_stale"] = True
    for name in body.keys() & {"items", "pinned"}:
        # An article may have moved to a private board, or out of this list's board.
        readable_items = [item for item in _current_items(body[name], articles) if scope.may_read_board(item["board_id"])]
        body[name] = [item for item in readable_items if board_id in (None, item["board_id"])]
    if "deleted" in body:
        body["deleted"] = body["deleted"] + removed_ids
    body["total"] -= len(result.body["items"]) - len(body["items"])
    return Result(body, replace(result.provenance, needs_confirming=True))


def confirm_article(item: Item, provenance: Provenance) -> Item | None:
    """Return the article with its current text, or None if it is deleted or hidden.

    Without its owner it is `may_be_stale`. Then this raises Unavailable if it was edited, or if the notes cannot rule that out.
    """
    try:
        articles = lag.current_articles([item["id"]])
    except Unavailable:
        lag.require_notes(provenance.lag_ms, lag.ARTICLE_SERVICE)
        if _is_removed(item):
            return None
        if is_outdated(item):
            raise
        return item | {"may_be_stale": True}
    return next(iter(_current_items([item], articles)), None)


def is_outdated(item: Item) -> bool:
    return lag.is_outdated(lag.ARTICLE_SERVICE, item["id"], item["version"])


def _is_removed(item: Item) -> bool:
    return lag.is_removed(lag.ARTICLE_SERVICE, item["id"], item["version"])


def _current_items(items: list[Item], articles: lag.States) -> list[Item]:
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
