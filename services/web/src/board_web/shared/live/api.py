"""The view of `GET /v1/changes`. It checks every request, and responds with JSON unless the client asks for a stream.

For a stream it returns only the headers, and `change_stream` sends the events without occupying a thread.
"""

from typing import Any

from django.http import HttpResponse
from drf_spectacular.utils import OpenApiExample, OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.permissions import AllowAny
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import IdField
from servicekit.rest.identity import reader_of
from servicekit.rest.negotiation import ProblemAwareNegotiation, preferred_type

from board_web.accounts.callers import account_of
from board_web.shared.live import following

EVENT_STREAM = "text/event-stream"
LAST_EVENT_ID = "Last-Event-ID"
_JSON = "application/json"
_EXAMPLE_STREAM = """event: position
id: Xw0qnkHXs2h5AxViOxhx3YFSUBTOsebEei0D9RIAQxq7kLHmxHotA_USAEMe
data: {}

event: change
id: kLHmxHotA_VfDCqeQdezaIElARQ7GHHdeQMVYk3fUq8Zr0bNw7TjLc2Ve9Ka
data: {"type": "comment.created", "comment_id": "2", "article_id": "1", "board_id": "1"}

event: reload
id: r4Tz0mPq8WcY2hJd6LxA1uNs5BgE9vKo3RfI7yDt_aHl0ZeM4pCw8SjU2nGb
data: {}

"""


class ChangesQuery(serializers.Serializer[Any]):
    article_id = IdField(required=False, help_text="Only the changes of this post and its comments.")


class ChangeOutput(serializers.Serializer[Any]):
    type = serializers.CharField(
        help_text="`article.` with `created`, `updated`, `deleted`, `hidden`, `moderated`, `liked` or `unliked`, or `comment.` "
        "with `created`, `updated` or `deleted`. For any other type, also read the post again."
    )
    article_id = IdField()
    board_id = IdField()
    comment_id = IdField(required=False)


class ChangesOutput(serializers.Serializer[Any]):
    items = ChangeOutput(many=True)
    reload = serializers.BooleanField(help_text="Whether changes were missed, so that you must read again what you show.")
    last_event_id = serializers.CharField(help_text=f"Send it as `{LAST_EVENT_ID}` with your next request.")


class ChangeEvent(serializers.Serializer[Any]):
    """One server-sent event. Ignore an event whose name you do not know, but remember its id."""

    def get_fields(self) -> dict[str, Any]:  # An attribute named `data` would conflict with that of every serializer.
        return {
            "id": serializers.CharField(),
            "event": serializers.ChoiceField(["change", "reload", "position"], required=False),
            "data": serializers.CharField(required=False, help_text="JSON: a ChangeOutput for `change`, and otherwise `{}`."),
        }


class _StreamNegotiation(ProblemAwareNegotiation):
    """Renders errors as JSON for a client that accepts only a stream."""

    def get_accept_list(self, request: Request) -> list[str]:
        return [_JSON] if _wants_stream(request) else super().get_accept_list(request)


class ChangesView(APIView):
    permission_classes = (AllowAny,)
    content_negotiation_class = _StreamNegotiation
    ignores_session = True  # Read by `ui.reading.reader_of`.

    @extend_schema(
        operation_id="changes_list",
        parameters=[
            ChangesQuery,
            OpenApiParameter(LAST_EVENT_ID, str, OpenApiParameter.HEADER, description="The last id that you got, if any."),
        ],
        responses={(200, _JSON): ChangesOutput, (200, EVENT_STREAM): ChangeEvent},
        examples=[OpenApiExample("Stream", _EXAMPLE_STREAM, media_type=EVENT_STREAM, response_only=True)],
    )
    def get(self, request: Request) -> HttpResponse:
        """Follow the changes of the posts and comments that you may read.

        With `Accept: text/event-stream`, the response is a stream of server-sent events. Otherwise it is JSON, and comes at once.
        Both begin after `Last-Event-ID`, or else now, so connect before you read what you show. A change can come twice.

        The event `change` names what to read again. After `reload`, read everything again: the server does not know what you
        missed, or your reading rights have changed. `position` only gives you an id, when there is nothing else to send at the
        start or for a while. The stream ends when your token or your access does, and when the server stops. Then connect again
        with the last id. Too many open streams get 429 or 503.
        """
        query = ChangesQuery(data=request.query_params.dict())
        query.is_valid(raise_exception=True)
        article_id = query.validated_data.get("article_id")
        caller = reader_of(request)
        if caller is not None:
            account_of(request)  # Refuses a revoked token even while Valkey is down.
        scope = following.require_access(caller, article_id)
        headers = {"Cache-Control": "private, no-store"}
        if _wants_stream(request):
            # Without this header, nginx would hold the events back in its buffer.
            return HttpResponse(content_type=EVENT_STREAM, headers=headers | {"X-Accel-Buffering": "no"})
        batch = following.read(scope, article_id, request.headers.get(LAST_EVENT_ID, ""))
        output = {"items": list(batch.changes.values()), "reload": batch.must_reload, "last_event_id": batch.last_event_id}
        return Response(output, headers=headers)


def _wants_stream(request: Request) -> bool:
    """Return whether the client prefers a stream. One that accepts anything would probably wait for the response to end."""
    return preferred_type(request, [_JSON, EVENT_STREAM]) == EVENT_STREAM
