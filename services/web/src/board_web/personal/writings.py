"""Everything of one person in the article and comment services, asked for as that person, a page at a time.

Refused, Unavailable.
"""

from collections.abc import Iterator

from django.conf import settings

from board_web.accounts.models import User
from board_web.pages.board import Json
from board_web.pages.upstream import ask

# A page of the longest posts has about 5 MB.
ARTICLES_PAGE, PAGE = 25, 100


def articles(user: User) -> Iterator[list[Json]]:
    """Hidden ones too."""
    return _pages(user, f"{settings.ARTICLE_URL}/v1/writers/{user.id}/articles", {"page_size": ARTICLES_PAGE})


def comments(user: User) -> Iterator[list[Json]]:
    """Also hidden ones, and those below posts that are hidden or deleted."""
    return _pages(user, f"{settings.COMMENT_URL}/v1/writers/{user.id}/comments", {"page_size": PAGE, "scope": "all"})


def likes(user: User) -> Iterator[list[Json]]:
    return _pages(user, f"{settings.ARTICLE_URL}/v1/writers/{user.id}/likes", {"page_size": PAGE})


def _pages(user: User, url: str, query: Json) -> Iterator[list[Json]]:
    cursor = None
    while True:
        page = ask("GET", url, user=user, query=query | {"cursor": cursor}).body
        yield page["items"]
        if (cursor := page["next_cursor"]) is None:
            return
