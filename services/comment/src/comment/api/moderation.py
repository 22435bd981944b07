"""The REST API with which staff hide a comment and show it again."""

from board_rules.decisions.api import HideInput, ReasonInput
from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import etags
from servicekit.rest.identity import caller_of
from servicekit.rest.parsing import body_of, query_of

from comment import moderation
from comment.api.serializers import CommentOutput, for_caller


class HiddenView(APIView):
    @extend_schema(request=HideInput, parameters=[etags.IF_MATCH], responses={200: CommentOutput, **etags.RESPONSES})
    def put(self, request: Request, comment_id: int) -> Response:
        """Hide the comment's text from all but its author and staff. For staff, even if the article is deleted or hidden."""
        return _set(request, comment_id, body_of(request, HideInput)["reason"], hidden=True)

    @extend_schema(parameters=[ReasonInput, etags.IF_MATCH], responses={200: CommentOutput, **etags.RESPONSES})
    def delete(self, request: Request, comment_id: int) -> Response:
        """Show a hidden comment again. For staff."""
        return _set(request, comment_id, query_of(request, ReasonInput)["reason"], hidden=False)


def _set(request: Request, comment_id: int, reason: str, *, hidden: bool) -> Response:
    if_match = etags.if_match_of(request)
    comment = moderation.comment_hide(
        comment_id=comment_id, by=caller_of(request), hidden=hidden, reason=reason, if_match=if_match
    )
    return Response(for_caller(request, CommentOutput, comment))
