"""Console pages for Kafka's consumer groups and the controller quorum. They show a polled snapshot of the cluster."""

from dataclasses import dataclass, replace

from django.core.exceptions import BadRequest
from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import render
from servicekit.rest.problems import Unavailable
from tinykraft_cluster.monitor.polls import WatchedGroup
from tinykraft_cluster.progress import assess
from tinykraft_cluster.samples import partition_name
from tinykraft_cluster.values import SHARE, Group, total_lag
from tinykraft_cluster.verdicts import Cause, Status

from board_web.base.site import mode
from board_web.kafka.console import chart_library, dead_letters, descriptions, group_paths, snapshots
from board_web.kafka.console.access import readable
from board_web.kafka.console.backend import backend
from board_web.kafka.console.certainty import is_quorum_denied
from board_web.kafka.console.group_status import poll_of
from board_web.kafka.console.offsets.recorder import recorded_groups
from board_web.kafka.console.offsets.serializers import HistoryQuery, SeriesOutput
from board_web.kafka.console.offsets.series import History, recent_samples

ROWS_MAX = 100  # If a group has more partitions, those in trouble and those with the highest lag are shown.
RANGES_SECONDS = (60, 300, 600, 3600, 6 * 3600, 24 * 3600)  # The choices for the chart.
DEFAULT_RANGE_SECONDS = 300


@dataclass(frozen=True)
class Summary:
    """A consumer group and its number of unresolved dead letters. A lag is None if it is unknown for any partition."""

    group: Group
    letters: int
    status: Status = Status.UNKNOWN
    cause: Cause | None = None

    @property
    def lag(self) -> int | None:
        return total_lag(self.group.positions)

    @property
    def seconds_behind(self) -> float | None:
        """The lag in seconds of the partition that is furthest behind."""
        delays = [position.seconds_behind for position in self.group.positions if position.committed is not None]
        return None if None in delays else max((seconds or 0.0 for seconds in delays), default=None)


def _summary(watched: WatchedGroup, letters: int) -> Summary:
    """The offsets in a topic that the group has left are no lag, as in its status."""
    progress = watched.progress
    positions = tuple(verdict.position for verdict in progress.partitions if verdict.cause != Cause.UNSUBSCRIBED)
    return Summary(replace(watched.group, positions=positions), letters, progress.status, progress.cause)


@readable  # Admits whoever may read the console.
def show_all(request: HttpRequest) -> HttpResponse:
    """List the groups, worst first, or with `?group=` those whose names contain that text."""
    snapshot, wanted = snapshots.shown(request), request.GET.get("group", "").strip()
    counts = backend().dead_letter_counts(snapshot.cluster, snapshots.past_ms(request, snapshot))
    poll = poll_of(snapshot)
    found = [watched for watched in poll.groups if wanted.lower() in watched.group.group_id.lower()]
    found.sort(key=lambda watched: (-watched.progress.rank, watched.group.type == SHARE))
    groups = [_summary(watched, counts.get(watched.group.group_id, 0)) for watched in found]
    context = {
        "snapshot": snapshot,
        "groups": groups,
        "filtered_out": len(poll.filtered_out),
        "wanted": wanted,
        "is_missing": bool(wanted) and not groups,
        "knows_letters": snapshot.is_current and dead_letters.are_counted(snapshot.cluster),
    }
    return render(request, "console/groups.html", context)


@readable
def show(request: HttpRequest, group: str) -> HttpResponse:
    group = group_paths.from_path(group)
    snapshot = snapshots.shown(request)
    details = snapshot.cluster.groups.get(group) or snapshot.cluster.share_groups.get(group)
    if details is None and not snapshot.cluster.groups_complete:
        # The group may exist while its coordinator is moving. A page that is open in a browser retries after this 503.
        raise Unavailable(f"the coordinator of {group} does not answer")
    if details is None:
        raise Http404
    progress = assess(details, recent_samples(snapshot))
    verdicts = sorted(progress.partitions, key=lambda verdict: (-verdict.rank, -(verdict.position.lag or 0)))[:ROWS_MAX]
    verdicts.sort(key=lambda verdict: (verdict.position.topic, verdict.position.partition))
    positions = [verdict.position for verdict in verdicts]
    context: dict[str, object] = {
        "snapshot": snapshot,
        "group": details,
        "progress": progress,
        "rows": list(zip(positions, verdicts, strict=True)),
        "left_out": len(details.positions) - len(positions),
    }
    if details.type == SHARE:  # The members of a share group (KIP-932) share its partitions, so they get a table of their own.
        members = sorted(details.members, key=lambda member: member.member_id)[:ROWS_MAX]
        context |= {"members": members, "more_members": len(details.members) - len(members)}
        return render(request, "console/share_group.html", context)
    context |= {
        "letters": backend().dead_letter_counts(snapshot.cluster, snapshots.past_ms(request, snapshot)).get(group, 0),
        "knows_letters": snapshot.is_current and dead_letters.are_counted(snapshot.cluster),
        "partition_names": tuple(partition_name(position.topic, position.partition) for position in positions),
        "ranges": RANGES_SECONDS,
        "default_range": DEFAULT_RANGE_SECONDS,
        "is_recorded": details in recorded_groups(snapshot.cluster),
        "is_always_recorded": not mode.kafka_is_for_staff(),
        "chart_version": chart_library.version(),
    }
    return render(request, "console/group.html", context)


@readable
def show_history(request: HttpRequest) -> HttpResponse:
    """Return the data of a group's chart. The page cannot use the REST API for that, which takes no session cookie."""
    query = HistoryQuery(data=request.GET)
    if not query.is_valid():
        raise BadRequest("; ".join(f"{name}: {errors[0]}" for name, errors in query.errors.items()))
    snapshot = snapshots.shown(request)
    name, partition = query.validated_data["group"], query.validated_data["partition"]
    # A group keeps its history when it is deleted while its page is open.
    group = snapshot.cluster.groups.get(name) or Group(name, "Dead", coordinator=-1)
    history = History(snapshot, query.validated_data["seconds"], name, partition)
    return JsonResponse(SeriesOutput(history.series(group, partition)).data)


@readable
def show_quorum(request: HttpRequest) -> HttpResponse:
    snapshot = snapshots.shown(request)
    context = {
        "snapshot": snapshot,
        "quorum": snapshot.cluster.quorum,
        "is_denied": is_quorum_denied(snapshot.cluster),
        "silent_ids": {node_id for node_id, broker in snapshot.cluster.brokers.items() if not broker.answers},
        "elections": descriptions.elections(snapshot),
    }
    return render(request, "console/quorum.html", context)
