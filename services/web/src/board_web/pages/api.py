"""The REST API for what only the web service can give a front end: the home page's lists with their names, and views of posts."""

from http import HTTPStatus
from typing import Any

from board_rules.reading._lag import may_be_stale_field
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

from board_web.caching.guest_pages import LIST_GROUPS, share_with_guests
from board_web.clients import board
from board_web.clients.http import Refused
from board_web.counting.reading import readers
from board_web.counting.selectors import views_of
from board_web.pages.views import lists
from board_web.ui.people import picture_path
from board_web.ui.reading import reader_of


class HomeQuery(PageQuery):
    cursor = CursorField(f"(active-[0-9]{{1,15}}-)?{ID}")  # The cursors are read-view's.
    sort = serializers.ChoiceField(
        list(lists.HOME_SORTS), default=board.NEWEST, help_text="`active`: by the last comment. A cursor keeps its own order."
    )


class HomeBoardOutput(serializers.Serializer[Any]):
    id = IdField()
    slug = serializers.CharField()
    name_ko = serializers.CharField()
    name_en = serializers.CharField()


class HomeEntryFields(serializers.Serializer[Any]):
    """What posts and popular posts have in common."""

    title = serializers.CharField()
    board_id = IdField()
    board = HomeBoardOutput(allow_null=True, help_text="Null while the board is too new to be known here.")
    writer_id = IdField(allow_null=True)
    writer_name = serializers.CharField(source="writer", allow_null=True)
    like_count = serializers.IntegerField()
    comment_count = serializers.IntegerField()
    view_count = serializers.IntegerField()


class HomeArticleOutput(HomeEntryFields):
    id = IdField()
    excerpt = serializers.CharField(help_text="The beginning of the content, as Markdown.")
    picture = serializers.CharField(allow_null=True, help_text="The path of its first picture. Add /thumbnail for a small one.")
    writer_is_staff = serializers.BooleanField(source="by_staff")
    writer_picture = serializers.SerializerMethodField(help_text="The path of the writer's profile picture.")
    created_at = serializers.CharField()
    last_comment_at = serializers.CharField(allow_null=True)
    pinned = serializers.BooleanField(default=False)
    is_unread = serializers.BooleanField(default=False, help_text="Whether the caller has yet to open its page.")
    new_comments = serializers.IntegerField(default=0, help_text="The comments since the caller last opened its page.")

    def get_writer_picture(self, article: dict[str, Any]) -> str | None:
        return picture_path(article["writer_id"], article["picture_hash"])


class HomePopularOutput(HomeEntryFields):
    article_id = IdField()
    score = serializers.FloatField()


class HomeOutput(serializers.Serializer[Any]):
    items = HomeArticleOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True, help_text="Null on the last page. Earlier ones may be short or empty.")
    sort = serializers.CharField(help_text="The order of the items: `new` until the requested one is available.")
    pinned = HomeArticleOutput(many=True, help_text="With the first page: the notices. They are in the list too.")
    popular = HomePopularOutput(many=True, allow_null=True, help_text="With the first page: today's. Null during an outage.")
    boards = HomeBoardOutput(many=True, help_text="The boards of the menu.")
    behind_seconds = serializers.IntegerField(help_text="How far read-view's consumer lags behind Kafka. Normally 0.")
    may_be_stale = may_be_stale_field()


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
    @extend_schema(operation_id="home_list", parameters=[HomeQuery], responses=HomeOutput)
    def get(self, request: Request) -> Response:
        """The home page's lists, with names, boards and all counts.

        Posts of the drills, and of people whom the caller has blocked, are left out. A new post appears after a moment.
        """
        query = query_of(request, HomeQuery)
        home = lists.home_lists(reader_of(request._request), query["page_size"], query["sort"], query["cursor"])
        return share_with_guests(request._request, Response(HomeOutput(home).data), *LIST_GROUPS)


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
            readers.count(request, article_id)
        return Response(_view_count(article_id), HTTPStatus.ACCEPTED)


def _view_count(article_id: int) -> dict[str, Any]:
    return {"article_id": str(article_id), "view_count": views_of([article_id]).get(article_id, 0)}
