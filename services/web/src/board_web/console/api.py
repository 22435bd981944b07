"""The REST API endpoint with the consumer groups' offsets, progress and history, as the console's pages show them."""

from typing import Any

from django.http import HttpRequest
from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers
from rest_framework.exceptions import NotAuthenticated, NotFound, PermissionDenied
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.parsing import query_of
from tinykraft_cluster.progress import Cause, Status, assess
from tinykraft_cluster.values import Group, total_lag

from board_web.console import access, snapshots
from board_web.console.offsets.serializers import HistoryQuery, SeriesOutput
from board_web.console.offsets.series import History, recent_samples
from board_web.site import mode
from board_web.ui.reading import reader_of


class PositionOutput(serializers.Serializer[Any]):
    topic = serializers.CharField()
    partition = serializers.IntegerField()
    committed_offset = serializers.IntegerField(
        source="committed", allow_null=True, help_text="The group has read the records before it. Null until the first commit."
    )
    log_end_offset = serializers.IntegerField(source="log_end", allow_null=True, help_text="Null if the leader does not respond.")
    lag = serializers.IntegerField(allow_null=True, help_text="The records left to read. Null if one of the offsets is.")


class VerdictOutput(serializers.Serializer[Any]):
    topic = serializers.CharField(source="position.topic")
    partition = serializers.IntegerField(source="position.partition")
    status = serializers.CharField()
    cause = serializers.CharField(allow_null=True)


class ProgressOutput(serializers.Serializer[Any]):
    status = serializers.CharField(help_text=f"One of {', '.join(Status)}.")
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
    missing_topics = serializers.ListField(child=serializers.CharField(), help_text="They do not exist, or may not be described.")
    partitions = VerdictOutput(many=True, help_text="The status of each partition. The group has the worst.")


class GroupOutput(serializers.Serializer[Any]):
    group_id = serializers.CharField()
    state = serializers.CharField(help_text="Kafka's name for it, such as Stable or Empty.")
    member_count = serializers.IntegerField(allow_null=True)
    lag = serializers.SerializerMethodField(help_text="The sum for the partitions with a committed offset. Null if unknown.")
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


class GroupsView(APIView):
    """Kafka's consumer groups."""

    @extend_schema(operation_id="groups_list", parameters=[HistoryQuery], responses=GroupListOutput)
    def get(self, request: Request) -> Response:
        """The consumer groups with offsets, progress and history. For whoever may see the console; staff send their token."""
        _require_console(request)
        query = query_of(request, HistoryQuery)
        # An empty request selects the current snapshot: the pages' parameter `at` is not part of this route.
        snapshot = snapshots.shown(HttpRequest())
        groups = {**snapshot.cluster.share_groups, **snapshot.cluster.groups}
        output = {
            "items": [group for name, group in sorted(groups.items()) if query["group"] in ("", name)],
            "is_current": snapshot.is_current,
            "is_complete": snapshot.cluster.groups_complete,
        }
        context = {
            "samples": recent_samples(snapshot),
            "history": History(snapshot, query["seconds"], query["group"], query["partition"]),
            "partition": query["partition"],
        }
        return Response(GroupListOutput(output, context=context).data)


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
