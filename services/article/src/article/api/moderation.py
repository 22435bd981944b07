"""The REST API with which staff hide, lock, pin and move articles. PUT applies a decision, and DELETE undoes it."""

from collections.abc import Callable
from typing import Any

from board_rules.decisions.api import HideInput, ReasonInput
from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import etags
from servicekit.rest.fields import IdInputField
from servicekit.rest.identity import caller_of
from servicekit.rest.parsing import body_of, query_of

from article import moderation
from article.api.serializers import ArticleOutput
from article.models import Article

RESPONSES = {200: ArticleOutput, **etags.RESPONSES}
# The OpenAPI description of every DELETE here. A DELETE has no body, so its reason is a query parameter.
UNDOING = extend_schema(parameters=[ReasonInput, etags.IF_MATCH], responses=RESPONSES)


class MoveInput(ReasonInput):
    board_id = IdInputField()


def _decide(request: Request, decide: Callable[..., Article], article_id: int, **given: Any) -> Response:
    article = decide(article_id=article_id, by=caller_of(request), if_match=etags.if_match_of(request), **given)
    return Response(ArticleOutput(article).data)


class HiddenView(APIView):
    @extend_schema(request=HideInput, parameters=[etags.IF_MATCH], responses=RESPONSES)
    def put(self, request: Request, article_id: int) -> Response:
        """Hide the article from all but its author and staff. For staff."""
        return _decide(request, moderation.article_hide, article_id, hidden=True, **body_of(request, HideInput))

    @UNDOING
    def delete(self, request: Request, article_id: int) -> Response:
        """Show a hidden article again. For staff."""
        return _decide(request, moderation.article_hide, article_id, hidden=False, **query_of(request, ReasonInput))


class LockedView(APIView):
    @extend_schema(request=ReasonInput, parameters=[etags.IF_MATCH], responses=RESPONSES)
    def put(self, request: Request, article_id: int) -> Response:
        """Lock the article: members can no longer comment, or edit it and its comments. For staff."""
        return _decide(request, moderation.article_lock, article_id, locked=True, **body_of(request, ReasonInput))

    @UNDOING
    def delete(self, request: Request, article_id: int) -> Response:
        """Unlock the article. For staff."""
        return _decide(request, moderation.article_lock, article_id, locked=False, **query_of(request, ReasonInput))


class PinnedView(APIView):
    @extend_schema(request=ReasonInput, parameters=[etags.IF_MATCH], responses=RESPONSES)
    def put(self, request: Request, article_id: int) -> Response:
        """Pin the article to the top of its board. For staff. 409 when the board has no room for another pin."""
        return _decide(request, moderation.article_pin, article_id, pinned=True, **body_of(request, ReasonInput))

    @UNDOING
    def delete(self, request: Request, article_id: int) -> Response:
        """Unpin the article. For staff."""
        return _decide(request, moderation.article_pin, article_id, pinned=False, **query_of(request, ReasonInput))


class MoveView(APIView):
    @extend_schema(request=MoveInput, parameters=[etags.IF_MATCH], responses=RESPONSES)
    def put(self, request: Request, article_id: int) -> Response:
        """Move the article to another board. For staff. 409 when there is no such board, or no room for its pin."""
        return _decide(request, moderation.article_move, article_id, **body_of(request, MoveInput))
