"""Checks the items of a response with the article and comment services, for the time in which this service lags."""

from typing import Any

from board_rules.excerpts import excerpt
from board_rules.reading import lag
from servicekit.rest.problems import Unavailable

from notification.freshness import freshness
from notification.models import INDEPENDENT_KINDS

Item = dict[str, Any]


def has_outdated(items: list[Item]) -> bool:
    """Whether an owner has noted a newer version of a text that these items show."""
    with_article = [item for item in items if item["article_shown"]]
    if any(lag.is_outdated(*_article_of(item)) for item in with_article):
        return True
    return any(lag.is_outdated(*_comment_of(item)) for item in with_article if item.get("excerpt"))


def confirm(items: list[Item]) -> tuple[list[Item], bool]:
    """Return copies of the items with their current texts, and whether they may be stale because a service did not respond.

    A deleted or hidden text becomes empty. A text that is empty stays so, because its writer may be blocked or have left.
    While a service is down, each text that it has noted as changed becomes empty. Raises Unavailable if its notes are incomplete.
    """
    copies = [dict(item) for item in items]
    may_be_stale = False
    with_article = [item for item in copies if item["article_shown"]]
    try:
        _update_titles(with_article, lag.current_articles(item["article_id"] for item in with_article))
    except Unavailable:
        lag.require_notes(freshness.lag_ms(), lag.ARTICLE_SERVICE)
        _drop_noted_titles(with_article)
        may_be_stale = True
    with_comment = [item for item in copies if item["article_shown"] and item.get("comment_id")]
    try:
        _update_excerpts(with_comment, lag.current_comments(item["comment_id"] for item in with_comment))
    except Unavailable:
        lag.require_notes(freshness.lag_ms(), lag.COMMENT_SERVICE)
        _drop_noted_excerpts(with_comment)
        may_be_stale = True
    return copies, may_be_stale


def _article_of(item: Item) -> tuple[str, int, int]:
    """Return the owner, the id and the stored version of the item's article."""
    return lag.ARTICLE_SERVICE, item["article_id"], item["article_version"]


def _comment_of(item: Item) -> tuple[str, int, int]:
    return lag.COMMENT_SERVICE, item["comment_id"], item["text_version"]


def _drop_noted_titles(items: list[Item]) -> None:
    _update_titles([item for item in items if lag.is_removed(*_article_of(item))], {})
    for item in items:
        if lag.is_outdated(*_article_of(item)):
            item["title"] = ""


def _drop_noted_excerpts(items: list[Item]) -> None:
    _update_excerpts([item for item in items if lag.is_removed(*_comment_of(item))], {})
    for item in items:
        if lag.is_outdated(*_comment_of(item)):
            item["excerpt"] = ""


def _update_titles(items: list[Item], articles: lag.States) -> None:
    for item in items:
        article = articles.get(item["article_id"])
        if article is None:
            item.update(title="", excerpt="", article_shown=False, article_emptied=False)
            _mark_as_gone(item)
        elif item["title"]:
            item.update(title=article["title"], article_emptied=article.get("is_emptied", False))


def _update_excerpts(items: list[Item], comments: lag.States) -> None:
    for item in items:
        comment = comments.get(item["comment_id"])
        if comment is None:
            item["excerpt"] = ""
            if item.get("count", 1) == 1:  # A larger group stays for its other comments.
                _mark_as_gone(item)
        elif item["excerpt"]:
            item["excerpt"] = excerpt(comment["content"])


def _mark_as_gone(item: Item) -> None:
    """Set `is_gone` if the item leaves its list together with its text. Mutes, follows, decisions and reports stay."""
    if "kind" in item and item["kind"] not in INDEPENDENT_KINDS:
        item["is_gone"] = True
