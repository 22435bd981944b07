"""The REST API endpoint with the consumer groups' offsets, progress and history, as the console's pages show them.

`tinykraft_cluster.monitor.json_output` makes the JSON, so that it is the same as the monitor's. The serializers here describe it
for OpenAPI.
"""

from dataclasses import replace
from typing import Any

from django.http import HttpRequest
from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers
from rest_framework.exceptions import NotAuthenticated, NotFound, PermissionDenied
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.parsing import query_of
from tinykraft_cluster.monitor.json_output import group_json, poll_json
from tinykraft_cluster.progress import Cause, Status, assess
from tinykraft_cluster.values import Group, total_lag

from board_web.base.site import mode
from board_web.kafka.console import access, snapshots
from board_web.kafka.console.backend import backend
from board_web.kafka.console.group_status import poll_of
from board_web.kafka.console.offsets.serializers import HistoryQuery, SeriesOutput
from board_web.kafka.console.offsets.series import History
from board_web.shared.ui.reading import reader_of


class PositionOutput(serializers.Serializer[Any]):
    topic = serializers.CharField()
    partition = serializers.IntegerField()
    committed_offset = serializers.IntegerField(
        source="committed", allow_null=True, help_text="The group has read the records before it. Null until the first commit."
    )
    log_end_offset = serializers.IntegerField(source="log_end", allow_null=True, help_text="Null if the leader does not respond.")
    lag = serializers.IntegerField(allow_null=True, help_text="The records left to read. Null if one of the offsets is.")
    lag_seconds = serializers.FloatField(source="seconds_behind", allow_null=True, help_text="The age of the oldest of them.")
    member = serializers.CharField(allow_null=True, help_text="The id of the member to which the partition is assigned.")


class VerdictOutput(serializers.Serializer[Any]):
    topic = serializers.CharField(source="position.topic")
    partition = serializers.IntegerField(source="position.partition")
    status = serializers.CharField()
    cause = serializers.CharField(allow_null=True)


class ProgressOutput(serializers.Serializer[Any]):
    status = serializers.CharField(help_text=f"One of {', '.join(Status)}.")
    summary = serializers.CharField(default="", help_text="The explanation in English, for people. Its wording may change.")
    is_in_trouble = serializers.BooleanField(help_text="Whether somebody should look at the group.")
    is_undecided = serializers.BooleanField(help_text="Whether the evidence shows neither trouble nor that the group is well.")
    is_abandoned = serializers.BooleanField(help_text="Whether it has no members, and no consumer was seen lately.")
    produced_per_second = serializers.FloatField(allow_null=True, help_text="Over ten seconds, or from commit to commit.")
    consumed_per_second = serializers.FloatField(allow_null=True, help_text="Both rates are null until there are two samples.")
    seconds_left = serializers.FloatField(allow_null=True, help_text="Until a group that is catching up has no lag.")
    stuck_at = PositionOutput(allow_null=True, help_text="A stuck group does not get past the record at this committed offset.")
    cause = serializers.CharField(allow_null=True, help_text=f"The reason for the status, such as {', '.join(Cause)}.")
    cause_at = PositionOutput(allow_null=True, help_text="The partition that gives the group its status.")
    commit_seconds = serializers.FloatField(allow_null=True, help_text="About how long records wait for the next commit.")
    waited_seconds = serializers.FloatField(allow_null=True, help_text="How long they were seen to wait in the worst partition.")
    stuck_in_seconds = serializers.FloatField(allow_null=True, help_text="Until an unknown status is stuck, without a commit.")
    deleted_unread = serializers.IntegerField(help_text="The part of the lag that was deleted before the group read it.")
    restarts = serializers.IntegerField(help_text="How often members left and joined without getting past the record.")
    rebalancing_seconds = serializers.FloatField(allow_null=True, help_text="How long the present rebalance was seen to last.")
    delay_seconds = serializers.FloatField(allow_null=True, help_text="A steady delay from a record's arrival to its commit.")
    rewinds = serializers.IntegerField(help_text="How often the committed offsets have lately moved back.")
    replayed = serializers.IntegerField(help_text="By how many records they have moved back.")
    lost = serializers.IntegerField(help_text="About how many records the group has lately skipped, because they were deleted.")
    missing_topics = serializers.ListField(child=serializers.CharField(), help_text="They do not exist, or may not be described.")
    partitions = VerdictOutput(many=True, help_text="The status of each partition. The group has the worst.")


class GroupOutput(serializers.Serializer[Any]):
    group_id = serializers.CharField()
    state = serializers.CharField(help_text="Kafka's name for it, such as Stable or Empty.")
    member_count = serializers.IntegerField(allow_null=True)
    lag = serializers.SerializerMethodField(help_text="The sum over its present topics with an offset. Null if unknown.")
    lag_seconds = serializers.FloatField(allow_null=True, help_text="The age of the oldest record that waits. Null if unknown.")
    partitions = PositionOutput(source="positions", many=True)
    progress = serializers.SerializerMethodField()
    history = serializers.SerializerMethodField()

    def get_lag(self, group: Group) -> int | None:
        return total_lag(group.positions)

    @extend_schema_field(ProgressOutput)
    def get_progress(self, group: Group) -> dict[str, Any]:
        return ProgressOutput(assess(group, self.context.get("samples", ()))).data

    @extend_schema_field(SeriesOutput)
    def get_history(self, group: Group) -> dict[str, Any] | None:
        history: History | None = self.context.get("history")
        return None if history is None else SeriesOutput(history.series(group, self.context["partition"])).data


class GroupListOutput(serializers.Serializer[Any]):
    items = GroupOutput(many=True)
    is_current = serializers.BooleanField(help_text="False if these are the last known offsets. Every lag is then null.")
    is_complete = serializers.BooleanField(help_text="False if a coordinator did not respond, so that groups may be missing.")
    failures = serializers.ListField(child=serializers.CharField(), default=list, help_text="Why each failed query failed.")


class GroupsView(APIView):
    """Kafka's consumer groups."""

    @extend_schema(operation_id="groups_list", parameters=[HistoryQuery], responses=GroupListOutput)
    def get(self, request: Request) -> Response:
        """The consumer groups with offsets, progress and history. For whoever may see the console; staff send their token."""
        _require_console(request)
        query = query_of(request, HistoryQuery)
        # An empty request selects the current snapshot: the pages' parameter `at` is not part of this route.
        snapshot = snapshots.shown(HttpRequest())
        backend().keep_recording()
        poll = poll_of(snapshot)
        groups = [watched for watched in poll.groups if query["group"] in ("", watched.group.group_id)]
        history = History(snapshot, query["seconds"], query["group"], query["partition"])
        items = [
            group_json(watched) | {"history": SeriesOutput(history.series(watched.group, query["partition"])).data}
            for watched in groups
        ]
        return Response(poll_json(replace(poll, groups=[])) | {"items": items})


def _require_console(request: Request) -> None:
    """Apply the rules of `access.readable`, with a token in place of the session."""
    user = reader_of(request._request) if request.successful_authenticator else None
    if user is not None and user.is_staff:
        return
    if mode.kafka_is_for_staff():
        raise NotFound
    if access.is_public(request._request):
        return
    if user is None:
        raise NotAuthenticated("this board's console is for staff; send a staff member's token")
    raise PermissionDenied("this board's console is for staff")
