"""Decides who may see a picture, by asking the article and comment services which texts (posts and comments) use it.

Invariant: only the texts of the picture's owner count. A link by anybody else neither publishes it nor keeps it from deletion.
A text's `kind` is "articles" (posts) or "comments", and `board` is the HTTP client of both services. `Picture.seen_at` is when
a text was last seen to use the picture, or None if it was never posted.
"""

import threading
from collections.abc import Collection, Iterator
from datetime import timedelta

from board_rules.reading.policy import Scope
from cachetools import LRUCache
from django.conf import settings
from django.db.models import Q
from servicekit.db.long_lists import long_list
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import suppress_database_outage

from board_web.accounts.models import User
from board_web.forum.pictures.models import Picture
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused, pages_of
from board_web.shared.clients.schemas import Article, Comment
from board_web.shared.markup import picture_addresses

ARTICLES, COMMENTS = KINDS = ("articles", "comments")
PAGE_SIZE = 25
LOOKUPS_MAX = 10  # `Visibility` looks up at most this many files of other members for one page. Each takes up to four requests.
SEEN_PRECISION = timedelta(days=1)  # `Picture.seen_at` is updated at most this often, to save writes.
# Maps a picture's id to the kind and id of a text that recently showed it. Checking that text first saves the search.
_shown_in = LRUCache[str, tuple[str, int]](4096)
_lock = threading.Lock()


def may_see(picture: Picture, reader: User | None) -> bool:
    """Return whether the reader may read a text in which the owner uses the picture. An unposted one is for its owner alone.

    Raises Unavailable if no such text was found, but one of the services did not answer.
    """
    with _lock:
        cached_kind, cached_id = _shown_in.get(picture.id, (None, 0))
    failure = None
    for kind in sorted(KINDS, key=lambda candidate: candidate != cached_kind):  # The cached text's service is asked first.
        try:
            if kind == cached_kind and _shows(kind, cached_id, picture, reader):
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
    """Return whether the reader may read one of the owner's newest texts of this kind that use the picture."""
    texts = next(_pages(kind, picture.owner, picture.id))
    if texts and picture.seen_at is None:
        with suppress_database_outage():  # Reading goes on while the disk is full, and the next read tries again.
            note_seen(picture.owner, {picture.id})
    for text in texts:
        if _shows(kind, int(text["id"]), picture, reader):
            with _lock:
                _shown_in[picture.id] = kind, int(text["id"])
            return True
    return False


def _shows(kind: str, text_id: int, picture: Picture, reader: User | None) -> bool:
    """Return whether the text uses the picture. It is fetched as the reader, so its service checks the permission."""
    try:
        text = board.article_source(text_id, reader) if kind == ARTICLES else board.comment(text_id, reader)
    except Refused:
        return False
    return picture.id in ids_in(text["content"])


class Visibility:
    """Finds links to uploads that a text's readers could not open, to warn its `writer`. `scope` has the readers' boards."""

    def __init__(self, writer: User, scope: Scope, author_id: int | None = None) -> None:
        """`author_id` is given if the writer is staff, and corrects a text of that author."""
        self._owner_ids, self._scope, self._lookups = {writer.id, author_id}, scope, 0
        self._is_open: dict[tuple[int, str], bool] = {}  # Whether they may see a picture, by owner id and picture id.

    def closed_among(self, addresses: Collection[picture_addresses.Address]) -> list[picture_addresses.Address]:
        """Return the addresses at which those readers would get 404. Raises Refused or Unavailable if a service fails."""
        pictures = Picture.objects.select_related("owner").filter(id__in=[address.id for address in addresses])
        by_address = {picture.address: picture for picture in pictures}
        return [address for address in addresses if address not in by_address or not self._may_open(by_address[address])]

    def _may_open(self, picture: Picture) -> bool:
        if picture.owner_id in self._owner_ids:
            return True
        key = picture.owner_id, picture.id
        if key not in self._is_open and self._lookups < LOOKUPS_MAX:
            self._lookups += 1
            self._is_open[key] = False
            # Mark every picture in each text as open, so that the rest of an album needs no look-up.
            for content in self._readable_texts(picture):
                self._is_open |= {(picture.owner_id, picture_id): True for picture_id in ids_in(content)}
                if self._is_open[key]:
                    break
        # After LOOKUPS_MAX, an unchecked picture counts as closed: a needless warning is better than a dead link.
        return self._is_open.get(key, False)

    def _readable_texts(self, picture: Picture) -> Iterator[str]:
        """Yield the content of the owner's newest texts that use the picture, if they are on a board in the readers' scope."""
        for kind in KINDS:
            texts = [text for text in next(_pages(kind, picture.owner, picture.id)) if not text.get("hidden_reason")]
            post_ids = [str(text.get("article_id", text["id"])) for text in texts]  # A comment's post, or the post itself.
            posts = board.article_states(sorted(set(post_ids))) if texts else []
            readable_ids = {post["id"] for post in posts if self._scope.may_read_board(post["board_id"])}
            yield from (text["content"] for text, post_id in zip(texts, post_ids, strict=True) if post_id in readable_ids)


def ids_in(text: str) -> set[str]:
    return {address.id for address in picture_addresses.find(text)}


def ids_used_by(owner: User) -> set[str]:
    """Return the ids of the uploads in all of this user's texts, including hidden ones. Raises Refused or Unavailable."""
    prefixes = picture_addresses.PREFIX, picture_addresses.FILE_PREFIX
    texts = (text for kind in KINDS for prefix in prefixes for page in _pages(kind, owner, prefix) for text in page)
    return {picture_id for text in texts for picture_id in ids_in(text["content"])}


def has_texts(owner: User) -> bool:
    """Return whether the user has any post or comment, even a hidden one. Raises Refused or Unavailable."""
    return any(next(_pages(kind, owner, None, page_size=1)) for kind in KINDS)


def service_url(kind: str) -> str:
    return str(settings.ARTICLE_URL if kind == ARTICLES else settings.COMMENT_URL)


def _pages(kind: str, owner: User, containing: str | None, page_size: int = PAGE_SIZE) -> Iterator[list[Article | Comment]]:
    """Yield pages of the owner's texts with this substring. The request is made as the owner, so it finds hidden ones too."""
    query = {"containing": containing, "page_size": page_size, "scope": "all" if kind == COMMENTS else None}
    return pages_of(owner, f"{service_url(kind)}/v1/writers/{owner.id}/{kind}", query)


def note_seen(owner: User, picture_ids: set[str], *, precision: timedelta = SEEN_PRECISION) -> None:
    """Record that these pictures are used in a text of this user. Pictures of other users are ignored."""
    is_outdated = Q(seen_at=None) | Q(seen_at__lt=now() - precision)
    outdated_rows = Picture.objects.filter(is_outdated, owner=owner, id__in=long_list(picture_ids))
    if outdated_rows.exists():
        with write_lock():
            outdated_rows.update(seen_at=now())


def end_drafts(owner_id: int, picture_ids: set[str]) -> None:
    """Record that these pictures were in a text, which nobody may have opened. A draft's files would outlast the next purge."""
    drafts = Picture.objects.filter(owner_id=owner_id, id__in=long_list(picture_ids), seen_at=None)
    if drafts.exists():
        with write_lock():
            drafts.update(seen_at=now())
