"""Which texts have a picture, and so who may see it. The article and comment services are asked, each time.

Invariant: only texts of the picture's owner count. Whoever else links it neither publishes it nor keeps it.
"""

import threading
from collections.abc import Iterator
from datetime import timedelta

from cachetools import LRUCache
from django.conf import settings
from django.db.models import Q
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.clients import board
from board_web.clients.http import Refused, pages_of
from board_web.clients.schemas import Article, Comment
from board_web.markup import picture_addresses
from board_web.pictures.models import Picture

ARTICLES, COMMENTS = KINDS = ("articles", "comments")
PAGE_SIZE = 25
# A picture that is seen again within this time costs no write.
SEEN_PRECISION = timedelta(days=1)
# Picture id -> kind and id of a text that showed it lately. Asking there first saves the search.
_shown_in = LRUCache[str, tuple[str, int]](4096)
_lock = threading.Lock()


def may_see(picture: Picture, reader: User | None) -> bool:
    """Whoever may read a text of the owner that has it; and the owner, until it has been posted.

    Raises Unavailable if a service is down.
    """
    with _lock:
        known = _shown_in.get(picture.id)
    failure = None
    for kind in sorted(KINDS, key=lambda one: known is not None and known[0] != one):
        try:
            if known is not None and known[0] == kind and _shows(*known, picture, reader):
                return True
            if _search(kind, picture, reader):
                return True
        except (Refused, Unavailable) as error:
            failure = error
    if picture.seen_at is None and reader is not None and reader.id == picture.owner_id:
        return True
    if failure is not None:
        raise Unavailable(f"nobody can tell who may see picture {picture.id}: {failure}")
    return False


def _search(kind: str, picture: Picture, reader: User | None) -> bool:
    """Among the owner's newest texts that have it.

    Raises Refused if a service rejects a request, and Unavailable if a service is down.
    """
    found = next(_pages(kind, picture.owner, picture.id))
    if found and picture.seen_at is None:
        note_seen(picture.owner, {picture.id})
    for text in found:
        if _shows(kind, int(text["id"]), picture, reader):
            with _lock:
                _shown_in[picture.id] = kind, int(text["id"])
            return True
    return False


def _shows(kind: str, text_id: int, picture: Picture, reader: User | None) -> bool:
    """The text is asked for as the reader, so its service decides. Raises Unavailable if a service is down."""
    try:
        text = board.article_source(text_id, reader) if kind == ARTICLES else board.comment(text_id, reader)
    except Refused:
        return False
    return picture.id in ids_in(text["content"])


def ids_in(text: str) -> set[str]:
    return {address.id for address in picture_addresses.find(text)}


def ids_used_by(owner: User) -> set[str]:
    """The pictures and attachments in all texts of this person, hidden ones too.

    Raises Refused if a service rejects a request, and Unavailable if a service is down.
    """
    prefixes = picture_addresses.PREFIX, picture_addresses.FILE_PREFIX
    texts = (text for kind in KINDS for prefix in prefixes for page in _pages(kind, owner, prefix) for text in page)
    return {picture_id for text in texts for picture_id in ids_in(text["content"])}


def service_url(kind: str) -> str:
    return str(settings.ARTICLE_URL if kind == ARTICLES else settings.COMMENT_URL)


def _pages(kind: str, owner: User, containing: str) -> Iterator[list[Article | Comment]]:
    query = {"containing": containing, "page_size": PAGE_SIZE, "scope": "all" if kind == COMMENTS else None}
    return pages_of(owner, f"{service_url(kind)}/v1/writers/{owner.id}/{kind}", query)


def note_seen(owner: User, picture_ids: set[str]) -> None:
    """These are in a text of this person. Those of others are ignored."""
    due = Picture.objects.filter(Q(seen_at=None) | Q(seen_at__lt=now() - SEEN_PRECISION), owner=owner, id__in=picture_ids)
    if due.exists():
        with write_lock():
            due.update(seen_at=now())
