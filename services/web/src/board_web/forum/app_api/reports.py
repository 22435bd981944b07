"""The REST route with which a member reports a post or a comment to staff."""

from http import HTTPStatus
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.exceptions import Throttled
from rest_framework.request import Request
from rest_framework.response import Response
from servicekit.rest.fields import IdInputField, TextField
from servicekit.rest.parsing import body_of
from servicekit.rest.problems import FieldForbidden

from board_web.accounts.limits import TooMany
from board_web.forum.app_api.member_view import MemberView, member_of
from board_web.forum.moderation import reports, subjects
from board_web.forum.moderation.models import NOTE_MAX, Kind, Reason


class ReportInput(serializers.Serializer[Any]):
    kind = serializers.ChoiceField(Kind.values)
    subject_id = IdInputField(help_text="The id of the post or comment.")
    reason = serializers.ChoiceField(Reason.values)
    note = TextField(max_length=NOTE_MAX, allow_blank=True, default="", help_text="For staff. The reason `other` needs one.")

    def validate_note(self, note: str) -> str:
        return " ".join(note.split())


class ReportsView(MemberView):
    @extend_schema(operation_id="reports_create", request=ReportInput, responses={204: None})
    def post(self, request: Request) -> Response:
        """Report a post or a comment to staff.

        They get a copy of its present text. Repeating an open report changes nothing. 403 for the caller's own text, and 429
        beyond the daily limit, which the pages share.
        """
        user = member_of(request)
        fields = body_of(request, ReportInput)
        if reports.lacks_note(fields["reason"], fields["note"]):
            raise FieldForbidden("note", "the reason `other` needs a note that tells staff what is wrong", "required")
        subject = subjects.read_for_report(fields["kind"], fields["subject_id"], user)
        if not reports.may_report(user, subject):
            raise FieldForbidden("subject_id", "you cannot report your own text; edit or delete it instead", "own_text")
        try:
            reports.report(user, writer_id=int(subject["writer_id"]), subject=subject, **fields)
        except TooMany as error:
            raise Throttled(error.seconds, f"You can send {reports.PER_WINDOW} reports in 24 hours.") from error
        return Response(status=HTTPStatus.NO_CONTENT)
