"""Determines whether a visitor can start a drill (a failure experiment on the cluster) now, and if not, why."""

import logging
from dataclasses import dataclass
from enum import StrEnum

from django.http import HttpRequest
from django.utils.translation import gettext as _
from django.utils.translation import ngettext
from servicekit.rest.problems import Unavailable
from tinykraft_cluster.values import Cluster

from board_web.kafka.console import access, snapshots
from board_web.kafka.learn import control
from board_web.kafka.learn.control import Run
from board_web.shared.ui.signed_in import user_of

log = logging.getLogger(__name__)


class Gate(StrEnum):
    """The first obstacle to starting a drill, or OPEN if there is none.

    SHELL: the drill is not offered on pages, so the visitor gets commands to copy. SILENT: the supervisor does not respond. BUSY:
    a drill is running. BROKEN: the cluster is not healthy. GUEST: the visitor has to sign up. FOR_STAFF: only staff may start it.
    ACTING: an action of the console, such as sample traffic, is running.
    """

    SHELL = "shell"
    SILENT = "silent"
    FOR_STAFF = "for-staff"
    BUSY = "busy"
    ACTING = "acting"
    BROKEN = "broken"
    GUEST = "guest"
    OPEN = "open"


@dataclass(frozen=True)
class State:
    """What a drill's page needs to know. `missing` describes what is wrong with the cluster."""

    gate: Gate
    run: Run | None
    snapshot: snapshots.Snapshot | None  # The cluster's last polled state, or None if it is unavailable.
    missing: tuple[str, ...] = ()


def find(request: HttpRequest, name: str) -> State:
    try:
        snapshot = snapshots.shown(request)
    except Unavailable:
        snapshot = None
    try:
        run, offered = control.status()
    except Unavailable as error:
        log.warning("the supervisor does not answer: %s", error)
        return State(Gate.SILENT, None, snapshot)
    if name not in offered:
        return State(Gate.SHELL, None, snapshot)
    if not access.may_start_drills(request):
        return State(Gate.FOR_STAFF, run, snapshot)
    if gate := _other_activity(run):
        return State(gate, run, snapshot)
    if missing := _cluster_problems(snapshot.cluster if snapshot is not None and snapshot.is_current else Cluster()):
        return State(Gate.BROKEN, run, snapshot, missing)
    return State(Gate.GUEST if user_of(request) is None else Gate.OPEN, run, snapshot)


def _other_activity(run: Run | None) -> Gate | None:
    if run is not None and run.is_running:
        return Gate.BUSY
    actions = control.action_status()
    return Gate.ACTING if actions is not None and actions.running else None


def _cluster_problems(cluster: Cluster) -> tuple[str, ...]:
    """Describe the cluster's current problems, which would be mistaken for effects of the drill."""
    if not cluster.brokers:
        return (_("No broker answers."),)
    found = [_("Broker %(id)d is down.") % {"id": node_id} for node_id in cluster.brokers if node_id not in cluster.alive]
    if behind := sum(not partition.in_sync for partition in cluster.partitions.values()):
        text = ngettext("%(count)d partition is not fully in sync.", "%(count)d partitions are not fully in sync.", behind)
        found.append(text % {"count": behind})
    return tuple(found)
