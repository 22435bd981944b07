"""Everything of one person in the article and comment services, asked for as that person, a page at a time.

Refused, Unavailable.
"""

from collections.abc import Iterator

from django.conf import settings

from board_web.accounts.models import User
from board_web.clients.board import Json
from board_web.clients.http import pages_of

# A page of the longest posts has about 5 MB.
ARTICLES_PAGE, PAGE = 25, 100


def articles(user: User) -> Iterator[list[Json]]:
    """Hidden ones too."""
    return pages_of(user, f"{settings.ARTICLE_URL}/v1/writers/{user.id}/articles", {"page_size": ARTICLES_PAGE})


def comments(user: User) -> Iterator[list[Json]]:
    """Also hidden ones, and those below posts that are hidden or deleted."""
    return pages_of(user, f"{settings.COMMENT_URL}/v1/writers/{user.id}/comments", {"page_size": PAGE, "scope": "all"})


def likes(user: User) -> Iterator[list[Json]]:
    return pages_of(user, f"{settings.ARTICLE_URL}/v1/writers/{user.id}/likes", {"page_size": PAGE})
