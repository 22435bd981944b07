"""Checks search results against the article and comment services while the index lags, so that no deleted text is shown."""

from collections.abc import Sequence

from board_events.fields import comment_texts, poll_text, post_texts
from board_rules.reading.lag import ARTICLE_SERVICE, COMMENT_SERVICE, current_articles, current_comments, is_outdated

from search.entries import ARTICLE, Entry, Heading

Headings = dict[int, Heading]  # By the article's id.


def is_entry_outdated(entry: Entry) -> bool:
    """Whether the entry's owner has noted a newer version of it."""
    if entry.comment_id == ARTICLE:
        return is_outdated(ARTICLE_SERVICE, entry.article_id, entry.version)
    return is_outdated(COMMENT_SERVICE, entry.comment_id, entry.version)


def unchanged_headings(headings: Headings) -> Headings:
    """Drop those of the index's headings whose articles have a newer noted version."""
    return {key: heading for key, heading in headings.items() if not is_outdated(ARTICLE_SERVICE, key, heading.version)}


def confirm(found: Sequence[Entry]) -> tuple[list[Entry], Headings]:
    """Return the entries (indexed texts) that are unchanged and visible, and each article's current heading, by id.

    Raises Unavailable if a service does not respond.
    """
    entries, headings = confirm_articles(found)
    return confirm_comments(entries), headings


def confirm_articles(found: Sequence[Entry]) -> tuple[list[Entry], Headings]:
    """Do the part of `confirm` that needs the article service. A comment passes if its article is visible and has not moved."""
    articles = current_articles(entry.article_id for entry in found)

    def is_unchanged(entry: Entry) -> bool:
        article = articles.get(entry.article_id)
        if article is None or int(article["board_id"]) != entry.board_id:
            return False
        if entry.comment_id != ARTICLE:  # The entry is a comment, not an article.
            return True
        if entry.poll_text and entry.poll_text != poll_text(article.get("poll")):
            return False
        return post_texts(article) == post_texts(entry._asdict())

    headings = {
        key: Heading(article["title"], int(article["writer_id"]), article["is_emptied"]) for key, article in articles.items()
    }
    return list(filter(is_unchanged, found)), headings


def confirm_comments(found: Sequence[Entry]) -> list[Entry]:
    """Do the part of `confirm` that needs the comment service. Every article passes."""
    comments = current_comments(entry.comment_id for entry in found if entry.comment_id != ARTICLE)

    def is_unchanged(entry: Entry) -> bool:
        return entry.comment_id in comments and comment_texts(comments[entry.comment_id]) == comment_texts(entry._asdict())

    return [entry for entry in found if entry.comment_id == ARTICLE or is_unchanged(entry)]
