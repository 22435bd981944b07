"""The REST API for what only the web service can give a front end: the home page's lists with their names, and views of posts."""

from http import HTTPStatus
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.exceptions import APIException
from rest_framework.permissions import AllowAny
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import ID, IdField
from servicekit.rest.pagination import CursorField, PageQuery
from servicekit.rest.parsing import query_of
from servicekit.rest.problems import NotFound

from board_web.forum.counting.reading import readers
from board_web.forum.counting.selectors import views_of
from board_web.forum.pages import home_output
from board_web.forum.pages.guest_pages import LIST_GROUPS, share_with_guests
from board_web.forum.pages.views import lists
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused
from board_web.shared.ui.reading import reader_of


class HomeQuery(PageQuery):
    cursor = CursorField(f"((active|liked)-[0-9]{{1,15}}-)?{ID}")  # A cursor of read-view, in any of its orders.
    sort = serializers.ChoiceField(
        list(lists.SORTS), default=board.NEWEST, help_text="`active`: by the last comment. A cursor keeps its own order."
    )
    board_id = IdField(required=False, help_text="List only this board, with its pinned posts and without popular ones.")
    ranking = serializers.BooleanField(default=False, help_text="Give the home page's `ranking` in place of today's `popular`.")


class ViewCountOutput(serializers.Serializer[Any]):
    article_id = IdField()
    view_count = serializers.IntegerField(help_text="A new view is included after a few seconds.")


class ReaderView(APIView):
    """A view for guests and members that reads from other services, and passes on their refusals."""

    permission_classes = (AllowAny,)
    ignores_session = True  # Read by `ui.reading.reader_of`.

    def handle_exception(self, exc: Exception) -> Response:
        if not isinstance(exc, Refused):
            return super().handle_exception(exc)
        refusal = APIException(exc.problem.get("title"), exc.problem.get("code"))
        refusal.status_code = exc.status
        return super().handle_exception(refusal)


class HomeView(ReaderView):
    @extend_schema(operation_id="home_list", parameters=[HomeQuery], responses=home_output.HomeOutput)
    def get(self, request: Request) -> Response:
        """The lists of the home page or of one board, with names, boards and all counts.

        Posts of people whom the caller has blocked are left out, and without `board_id` those of the drills. A new post appears
        after a moment. 404 for a board that the caller may not read.
        """
        query = query_of(request, HomeQuery)
        user = reader_of(request._request)
        board_id = str(query["board_id"]) if "board_id" in query else None
        if board_id is not None and board.boards.find("id", board_id) is None:
            raise NotFound(f"board not found: {board_id}")
        page = query["page_size"], query["sort"], query["cursor"]
        home = lists.home_lists(user, *page, request._request, board_id=board_id, with_ranking=query["ranking"])
        return share_with_guests(request._request, Response(home_output.as_json(home)), *LIST_GROUPS)


class ViewsView(ReaderView):
    @extend_schema(operation_id="articles_views_retrieve", responses=ViewCountOutput)
    def get(self, request: Request, article_id: int) -> Response:
        """How often a post was viewed."""
        board.article(article_id, user=reader_of(request._request))  # Raises Refused unless the caller may read it.
        return Response(_view_count(article_id))

    @extend_schema(operation_id="articles_views_count", request=None, responses={202: ViewCountOutput})
    def post(self, request: Request, article_id: int) -> Response:
        """Count a view of a post.

        A reader counts once in ten minutes, here and on the pages together. Without a token, readers differ by their address and
        User-Agent, and one address adds at most six views an hour. Crawlers and views of a hidden post do not count.
        """
        article = board.article(article_id, user=reader_of(request._request))
        if not article.get("hidden_reason"):
            readers.count(request, article_id, article["writer_id"])
        return Response(_view_count(article_id), HTTPStatus.ACCEPTED)


def _view_count(article_id: int) -> dict[str, Any]:
    return {"article_id": str(article_id), "view_count": views_of([article_id]).get(article_id, 0)}
