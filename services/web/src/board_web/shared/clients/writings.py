"""Lists and removes everything that one user wrote, through the REST APIs of the article and comment services.

The lists are requested as that user, a page at a time. They raise Refused for a 4xx response, and Unavailable in an outage.
"""

from collections.abc import Iterator
from typing import NamedTuple

from django.conf import settings
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import Refused, ask, pages_of
from board_web.shared.clients.schemas import Article, Comment

# A page of the longest posts has about 5 MB.
ARTICLES_PAGE, PAGE = 25, 100


def articles(user: User) -> Iterator[list[Article]]:
    """Yield pages of the user's posts, including hidden ones."""
    return pages_of(user, f"{settings.ARTICLE_URL}/v1/writers/{user.id}/articles", {"page_size": ARTICLES_PAGE})


def comments(user: User) -> Iterator[list[Comment]]:
    """Yield pages of the user's comments, including hidden ones and those on hidden or deleted posts."""
    return pages_of(user, f"{settings.COMMENT_URL}/v1/writers/{user.id}/comments", {"page_size": PAGE, "scope": "all"})


def likes(user: User) -> Iterator[list[Json]]:
    return pages_of(user, f"{settings.ARTICLE_URL}/v1/writers/{user.id}/likes", {"page_size": PAGE})


def votes(user: User) -> Iterator[list[Json]]:
    return pages_of(user, f"{settings.ARTICLE_URL}/v1/writers/{user.id}/votes", {"page_size": PAGE})


class Step(NamedTuple):
    """How many items of each kind one step of `remove_in_batches` removed, and which kinds failed."""

    removed: dict[str, int]
    errors: dict[str, Refused | Unavailable]
    has_more: bool


def remove_in_batches(kinds: tuple[str, ...], writer_id: int, *, by: User, reason: str | None = None) -> Iterator[Step]:
    """Remove all of a user's "articles", "comments", "likes" or "votes". Each step removes one batch of each kind.

    The caller may stop after any step. A service that fails is reported in `errors` and skipped from then on.
    """
    left = {kind: settings.COMMENT_URL if kind == "comments" else settings.ARTICLE_URL for kind in kinds}  # Unfinished kinds.
    while left:
        removed, errors = {}, {}
        for kind, url in list(left.items()):
            if kind not in left:  # Its service has failed earlier in this step.
                continue
            try:
                batch = ask("DELETE", f"{url}/v1/writers/{writer_id}/{kind}", user=by, query={"reason": reason}).body
            except (Refused, Unavailable) as error:
                errors[kind] = error
                left = {other: address for other, address in left.items() if address != url}
            else:
                removed[kind] = batch["removed"]
                if not batch["remaining"]:
                    del left[kind]
        yield Step(removed, errors, bool(left))
