"""Checks the items of a response with the article and comment services, for the time in which this service lags."""

from typing import Any

from board_rules.excerpts import excerpt
from board_rules.reading.lag import States, current_articles, current_comments
from servicekit.rest.problems import Unavailable

from notification.models import OF_STAFF, Kind

Item = dict[str, Any]


def confirm(items: list[Item]) -> tuple[list[Item], bool]:
    """Return copies of the items with their current texts, and whether they may be stale because a service did not respond.

    A deleted or hidden text becomes empty. A text that is empty stays so, because its writer may be blocked or have left.
    """
    copies = [dict(item) for item in items]
    may_be_stale = False
    with_article = [item for item in copies if item["article_shown"]]
    try:
        _update_titles(with_article, current_articles(item["article_id"] for item in with_article))
    except Unavailable:
        may_be_stale = True
    with_comment = [item for item in copies if item["article_shown"] and item.get("comment_id")]
    try:
        _update_excerpts(with_comment, current_comments(item["comment_id"] for item in with_comment))
    except Unavailable:
        may_be_stale = True
    return copies, may_be_stale


def _update_titles(items: list[Item], articles: States) -> None:
    for item in items:
        article = articles.get(item["article_id"])
        if article is None:
            item.update(title="", excerpt="", article_shown=False, article_emptied=False)
            _mark_as_gone(item)
        elif item["title"]:
            item.update(title=article["title"], article_emptied=article.get("is_emptied", False))


def _update_excerpts(items: list[Item], comments: States) -> None:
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
    if "kind" in item and item["kind"] not in (Kind.DECISION, *OF_STAFF):
        item["is_gone"] = True
