"""Template tags with the buttons of the console's actions. They render nothing on a board without actions.

`group_actions` and `traffic_actions` have a live part of their own. So a page has one of them, outside `live` and `memoized`.
"""

import math
import time
from dataclasses import dataclass
from typing import Any

from board_lessons.actions import SECONDS, Action, Kind, State, Status
from django import template
from django.template import Context
from django.utils.translation import gettext_noop
from tinykraft_cluster.values import Group, Position

from board_web.kafka.console import access
from board_web.kafka.learn import action_commands, control, group_rules, kafka_writes
from board_web.shared.live.parts import PARTS_ALONE

register = template.Library()
LABELS: dict[str, tuple[str, str]] = {  # The labels of the buttons that start and end an action.
    Kind.STOP: (gettext_noop("Stop the worker"), gettext_noop("Start the worker")),
    Kind.CONSUMER: (gettext_noop("Add a consumer"), gettext_noop("Remove the consumer")),
    Kind.TRAFFIC: (gettext_noop("Start traffic"), gettext_noop("Stop traffic")),
}


@dataclass(frozen=True)
class Button:
    kind: str
    group: str
    is_running: bool

    @property
    def label(self) -> str:
        start, end = LABELS[self.kind]
        return end if self.is_running else start


@register.inclusion_tag("learn/_actions.html", takes_context=True)
def group_actions(context: Context, group: Group, stuck_at: Position | None = None) -> dict[str, Any]:
    """Show the buttons for traffic and, if the group is one of the board's, for its worker."""
    status = _status(context)
    if status is None:
        return {}
    name = group.group_id
    offered: list[tuple[str, str]] = [(Kind.TRAFFIC, "")]
    commands = [(LABELS[Kind.TRAFFIC][0], action_commands.traffic())]
    if service := status.services.get(name):
        offered += [(Kind.STOP, name), (Kind.CONSUMER, name)]
        commands += [
            (LABELS[Kind.STOP][0], action_commands.stop_worker(service)),
            (LABELS[Kind.STOP][1], action_commands.start_worker(service)),
            (LABELS[Kind.CONSUMER][0], action_commands.manage(service, "worker")),
        ]
    listed = [action for action in status.actions if action.group in ("", name)]
    skip_scope = "" if group_rules.stores_positions(group, status) else _skip_scope(group, stuck_at)
    return _panel(context, offered, listed) | {"group": name, "commands": commands, "skip_scope": skip_scope}


@register.inclusion_tag("learn/_actions.html", takes_context=True)
def traffic_actions(context: Context) -> dict[str, Any]:
    """Show the button for traffic, and one that ends each other action that is running."""
    status = _status(context)
    if status is None:
        return {}
    offered: list[tuple[str, str]] = [(Kind.TRAFFIC, "")]
    offered += [(action.kind, action.group) for action in status.running if action.kind in (Kind.STOP, Kind.CONSUMER)]
    commands = [(LABELS[Kind.TRAFFIC][0], action_commands.traffic())]
    return _panel(context, offered, status.actions) | {"groups": list(status.services), "commands": commands}


@register.inclusion_tag("learn/_send_link.html")
def send_record_link(topic: str) -> dict[str, Any]:
    return {"topic": topic, "is_offered": control.action_status() is not None and kafka_writes.takes_records(topic)}


@register.inclusion_tag("learn/_delete_link.html", takes_context=True)
def delete_group_link(context: Context, group: Group) -> dict[str, Any]:
    return {"group": group.group_id, "is_offered": _status(context) is not None and context["request"].user.is_staff}


def _skip_scope(group: Group, stuck_at: Position | None) -> str:
    """Propose the partition in which to skip a record: where the group is stuck, or else where it lags most."""
    lagging = [position for position in group.positions if position.lag]
    proposed = stuck_at or max(lagging, key=lambda position: position.lag or 0, default=None)
    return "" if proposed is None else f"{proposed.topic}:{proposed.partition}"


def _status(context: Context) -> Status | None:
    shows_the_past = "at" in context["request"].GET
    return None if shows_the_past else control.action_status()


def _panel(context: Context, offered: list[tuple[str, str]], listed: list[Action]) -> dict[str, Any]:
    """Return what both panels need. `offered` has the kind and the group of each button."""
    request = context["request"]
    running = {(action.kind, action.group) for action in listed if action.state == State.RUNNING}
    return {
        "request": request,
        "user": request.user,
        "in_compose": context["in_compose"],
        "is_live_update": request.META.get(PARTS_ALONE, False),
        "may_act": access.may_start_drills(request),
        "buttons": tuple(Button(kind, group, is_running=(kind, group) in running) for kind, group in offered),
        "notes": tuple((action, _minutes_left(action)) for action in listed),
        "minutes": SECONDS // 60,
    }


def _minutes_left(action: Action) -> int:
    return math.ceil((action.until - time.time()) / 60)
