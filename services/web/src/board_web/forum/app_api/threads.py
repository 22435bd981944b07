"""The REST route for a thread that is ready to show: a post with a page of its comments."""

from board_rules.thread_query import ThreadQuery
from django.http import HttpResponse
from drf_spectacular.utils import extend_schema
from rest_framework.renderers import JSONRenderer
from rest_framework.request import Request
from servicekit.rest.parsing import query_of

from board_web.forum.app_api import thread_output
from board_web.forum.pages import new_comments, thread_reading
from board_web.forum.pages.api import ReaderView
from board_web.forum.pages.guest_pages import share_with_guests
from board_web.forum.pages.shared_thread import SharedThread
from board_web.forum.pages.views import polls
from board_web.shared.clients import board
from board_web.shared.ui.reading import reader_of


class ThreadView(ReaderView):
    @extend_schema(operation_id="threads_retrieve", parameters=[ThreadQuery], responses=thread_output.ThreadPageOutput)
    def get(self, request: Request, article_id: int) -> HttpResponse:
        """A post and a page of its comments, with names, HTML, and the caller's like, blocks and new comments.

        Unless it `may_be_stale`, it has every acknowledged write. It neither counts a view nor marks the thread as read.
        410 for a deleted post, 404 for one on a board that the caller may not read, and 403 for a hidden one, except for its
        author and staff.
        """
        query = query_of(request, ThreadQuery)
        user = reader_of(request._request)
        cache = SharedThread(request._request, user, article_id, tuple(query.items()), from_read_view=False)
        article, comments = thread_reading.fetch(
            cache,
            user,
            get_article=lambda: cache.article(user) or board.current_article(article_id, user),
            get_comments=lambda: board.comments(article_id, user=user, **query),
        )
        thread = thread_reading.for_reader(article, comments, user)
        if user is None:
            article["liked"] = False
        elif comments is not None and "seen" in article:
            new_comments.mark(comments["items"], article["seen"].until, user, article["seen"])
        poll = polls.results(article_id, user) if article.get("has_poll") else None
        body = JSONRenderer().render(thread_output.as_json(thread, poll))
        return share_with_guests(request._request, HttpResponse(body, content_type=JSONRenderer.media_type), *cache.groups)
