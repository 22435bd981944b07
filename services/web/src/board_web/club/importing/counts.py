"""Counts imported posts and comments, for the pages that are about to delete them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from servicekit.ids import is_imported
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.club.importing.models import Author
from board_web.shared.clients import writings
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Article, Comment

REQUESTS_MAX = 100  # Somebody waits for the page.


@dataclass(frozen=True)
class TextCount:
    number: int
    is_complete: bool = True  # False if a service has failed, or if there were too many texts to read.


def of_account(user: User) -> TextCount:
    """Count the imported texts that would be deleted with this account, also those that are still being handed over."""
    claimed = list(Author.objects.filter(member_id=user.id).select_related("user"))
    if user.is_waiting or not claimed:
        return TextCount(0)
    return of_writers([*(author.user for author in claimed), user])


def of_writers(writers: list[User]) -> TextCount:
    text_ids: set[str] = set()
    try:
        for request_count, page in enumerate(_pages(writers), start=1):
            text_ids.update(text["id"] for text in page if is_imported(text["id"]))
            if request_count == REQUESTS_MAX:
                return TextCount(len(text_ids), is_complete=False)
    except (Refused, Unavailable):
        return TextCount(len(text_ids), is_complete=False)
    return TextCount(len(text_ids))


def _pages(writers: list[User]) -> Iterator[Sequence[Article | Comment]]:
    for writer in writers:
        yield from writings.articles(writer)
        yield from writings.comments(writer)
