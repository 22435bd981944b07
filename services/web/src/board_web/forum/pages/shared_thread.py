"""Lets members share the services' responses about a post and a page of its comments, and decides which they may share.

Names, the reader's blocks and the reader's rights are not shared. `pages.thread_reading` adds them for each request.
"""

from collections.abc import Hashable

from django.http import HttpRequest
from servicekit.runtime import change_feed

from board_web.accounts.models import User
from board_web.forum.pages.member_cache import Shared
from board_web.shared.clients import like_cache
from board_web.shared.clients.schemas import Article, ThreadPage


class SharedThread:
    """One request's access to a shared thread. Create it before any request to a service.

    `query` says which comments are wanted. The page reads the post from read-view, and the REST API from the article service.
    """

    def __init__(
        self, request: HttpRequest, user: User | None, article_id: int, query: Hashable, *, from_read_view: bool
    ) -> None:
        self.groups = [change_feed.of_subject(article_id)]  # The events of its comments have the post as their subject too.
        if from_read_view:
            self.groups.append(change_feed.of_document("read_view", "article", article_id))
        self._from_read_view = from_read_view
        key = "thread", article_id, query, from_read_view
        self._shared = Shared[tuple[Article, ThreadPage]](request, user, key, self.groups)
        self._responses = self._shared.get()

    def article(self, user: User | None) -> Article | None:
        """Return the shared post, or None if there is none or if `like_cache` cannot tell whether this member likes it."""
        if self._responses is None or user is None:
            return None
        article, _ = self._responses
        like_version, liked = like_cache.find(user.id, int(article["id"])) or (None, None)
        # Each like or unlike of the post changes the version.
        return article | {"liked": liked} if like_version == article["like_version"] else None

    def comments(self) -> ThreadPage | None:
        """Return the shared comments, or None if they must be fetched."""
        return self._responses[1] if self._responses is not None else None

    def share(self, article: Article, comments: ThreadPage, user: User | None) -> None:
        """Share the services' responses if other readers may see them. Call it before anything is added to them."""
        # A post from the other source stands in during an outage or a lag. Only read-view's copy names its Kafka `event`.
        is_fallback = article.get("event") is None if self._from_read_view else "event" in article
        # While read-view lags, it still serves a post that was just hidden. Other readers are then stopped only by the comment
        # service, which still answers the author and staff. Staff have entries of their own, but the author has none.
        is_author = user is not None and not user.is_staff and str(user.id) == article["writer_id"]
        has_hidden_text = any(text.get("hidden_reason") for text in (article, *comments["items"]))
        if not (is_fallback or is_author or has_hidden_text):
            self._shared.put((article | {"liked": None}, comments))
