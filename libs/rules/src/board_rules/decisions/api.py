"""The view of the public moderation log (`GET /v1/decisions`), and the serializers that the moderation routes share."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import ID, IdField, TextField, TimeField
from servicekit.rest.pagination import CursorField, PageQuery, listed
from servicekit.rest.parsing import query_of

from board_rules.decisions import log
from board_rules.decisions.models import REASON_MAX, Decision
from board_rules.reading.routes import scope_of


# This and the next two serializers are for the moderation routes of the services: hiding, other decisions, and bulk removal.
class HideInput(serializers.Serializer[Any]):
    reason = TextField(max_length=REASON_MAX)


class ReasonInput(serializers.Serializer[Any]):
    reason = TextField(max_length=REASON_MAX, allow_blank=True, default="", help_text="For the public log of decisions.")


class RemovalOutput(serializers.Serializer[Any]):
    removed = serializers.IntegerField()
    remaining = serializers.IntegerField(help_text="Send the request again until this is 0.")


class DecisionOutput(serializers.Serializer[Decision]):
    id = IdField()
    action = serializers.CharField()
    kind = serializers.CharField(help_text="What `subject_id` names: `article`, `comment` or `user`.")
    subject_id = IdField()
    article_id = IdField(allow_null=True, help_text="The article on whose page the subject is.")
    staff_id = IdField(allow_null=True, help_text="Null for the operator.")
    reason = serializers.CharField()
    created_at = TimeField()


class DecisionListOutput(serializers.Serializer[Any]):
    items = DecisionOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)


class DecisionQuery(PageQuery):
    cursor = CursorField(ID, int)


class DecisionsView(APIView):
    @extend_schema(operation_id="decisions_list", parameters=[DecisionQuery], responses=DecisionListOutput)
    def get(self, request: Request) -> Response:
        """The decisions of staff, newest first, except those about articles that the caller may not read."""
        query = query_of(request, DecisionQuery)
        # `scope_of` returns what the caller may read, since boards can be private.
        items, last_id = log.readable_page(scope_of(request), before_id=query["cursor"], size=query["page_size"])
        next_cursor = None if last_id is None else str(last_id)
        return Response(DecisionListOutput(listed(items, next_cursor)).data)
