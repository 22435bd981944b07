"""The internal REST API through which web collects mail and changes of blocks, sends the list of staff, and reads mentions."""

from typing import Any

from board_rules.name_history import TEXTS_PER_REQUEST, DatedMention
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.permissions import BasePermission
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.db.sqlite_lock import write_lock
from servicekit.rest import service_key
from servicekit.rest.fields import IdField, IdInputField, StringField, TimeField
from servicekit.rest.parsing import body_of, query_of

from notification import block_changes, mail_queue, reports
from notification.models import KEY_MAX, Mention, Notification, Priority, Text

BATCH = 500
STAFF_MAX, REPORTS_MAX = 1000, 100


class HasServiceKey(BasePermission):  # Admits only requests with the secret that the site's services share.
    message = "this route is for the board's own services"

    def has_permission(self, request: Request, view: APIView) -> bool:
        key = request.META.get(service_key.META_NAME, "")
        return bool(key) and service_key.is_valid(key)


class ReportInput(serializers.Serializer[Any]):  # An open abuse report, or an applicant: an account that awaits approval.
    id = IdInputField()
    created_at = serializers.DateTimeField()


class StaffInput(serializers.Serializer[Any]):
    user_ids = serializers.ListField(child=IdInputField(), max_length=STAFF_MAX)
    reports = serializers.ListField(child=ReportInput(), max_length=REPORTS_MAX)
    applicants = serializers.ListField(child=ReportInput(), max_length=REPORTS_MAX, default=list)


class CollectedInput(serializers.Serializer[Any]):
    ids = serializers.ListField(child=IdInputField(), max_length=BATCH)


class QueuedOutput(serializers.Serializer[Any]):
    id = IdField()
    user_id = IdField(source="recipient_id")
    cause = serializers.CharField()
    kind = serializers.CharField()
    created_at = TimeField(source="at")
    is_bulk = serializers.SerializerMethodField()

    def get_is_bulk(self, notification: Notification) -> bool:
        return notification.mail_priority == Priority.BULK


class QueueOutput(serializers.Serializer[Any]):
    items = QueuedOutput(many=True)
    has_more = serializers.BooleanField()


class MentionsQuery(serializers.Serializer[Any]):
    texts = StringField(
        max_length=TEXTS_PER_REQUEST * KEY_MAX,
        default="",
        allow_blank=True,
        help_text="Keys such as `comment:17`, separated by commas.",
    )


class MentionOutput(serializers.Serializer[Any]):
    word = serializers.CharField()
    earliest = TimeField()
    latest = TimeField()
    member_id = IdField(allow_null=True)


class TextMentionsOutput(serializers.Serializer[Any]):
    key = serializers.CharField()
    mentions = MentionOutput(many=True)


class MentionsOutput(serializers.Serializer[Any]):
    items = TextMentionsOutput(many=True)


class MentionsView(APIView):
    permission_classes = (HasServiceKey,)

    @extend_schema(parameters=[MentionsQuery], responses=MentionsOutput)
    def get(self, request: Request) -> Response:
        """Say when the mentions of these texts were typed. Unknown texts are left out."""
        keys = query_of(request, MentionsQuery)["texts"].split(",")
        shown_keys = Text.objects.filter(key__in=keys, is_shown=True).values_list("key", flat=True)
        by_key: dict[str, list[DatedMention]] = {key: [] for key in shown_keys}
        for mention in Mention.objects.filter(text__in=keys).order_by("id"):
            by_key.setdefault(mention.text_id, []).append(mention.dated)
        items = [{"key": key, "mentions": mentions} for key, mentions in by_key.items()]
        return Response(MentionsOutput({"items": items}).data)


class StaffView(APIView):
    permission_classes = (HasServiceKey,)

    @extend_schema(request=StaffInput, responses={204: None})
    def put(self, request: Request) -> Response:
        """Replace the lists of staff, of open reports, and of the accounts that wait for approval."""
        body = body_of(request, StaffInput)
        queues = ([(entry["id"], entry["created_at"]) for entry in body[name]] for name in ("reports", "applicants"))
        reports.synchronize(body["user_ids"], *queues)
        return Response(status=204)


class MailQueueView(APIView):
    """The notifications that have not been collected for mail. Each stays here until it is acknowledged."""

    permission_classes = (HasServiceKey,)

    @extend_schema(responses=QueueOutput)
    def get(self, request: Request) -> Response:
        notifications, has_more = mail_queue.next_batch(BATCH)
        return Response(QueueOutput({"items": notifications, "has_more": has_more}).data)

    @extend_schema(request=CollectedInput, responses={204: None})
    def post(self, request: Request) -> Response:
        """Acknowledge these notifications."""
        ids = body_of(request, CollectedInput)["ids"]
        with write_lock():  # Serializes the writers on SQLite, and does nothing on PostgreSQL.
            Notification.objects.filter(id__in=ids).update(mail_priority=None)  # None takes them out of the mail queue.
        return Response(status=204)


class BlockChangesQuery(serializers.Serializer[Any]):
    member_id = IdField(required=False)


class BlockChangeOutput(serializers.Serializer[Any]):
    id = IdField()
    member_id = IdField()
    blocked_id = IdField()
    is_blocked = serializers.BooleanField()


class BlockChangeListOutput(serializers.Serializer[Any]):
    items = BlockChangeOutput(many=True)


class BlockChangesView(APIView):
    """The blocks that were set or lifted at this service's own port up to 1.4.0. Each stays until it is acknowledged."""

    permission_classes = (HasServiceKey,)

    @extend_schema(parameters=[BlockChangesQuery], responses=BlockChangeListOutput)
    def get(self, request: Request) -> Response:
        changes = block_changes.next_batch(**query_of(request, BlockChangesQuery))
        return Response(BlockChangeListOutput({"items": changes}).data)

    @extend_schema(request=CollectedInput, responses={204: None})
    def post(self, request: Request) -> Response:
        """Acknowledge these changes."""
        block_changes.acknowledge(body_of(request, CollectedInput)["ids"])
        return Response(status=204)
