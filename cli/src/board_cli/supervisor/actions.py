"""The routes of the control port behind the console's actions, and the timer that ends each action (ADR 0032).

`POST /actions/start` and `POST /actions/end` take `{"kind": ..., "group": ...}`, and are idempotent. At most one action of each
kind runs for a group. Actions run beside each other, but not beside a drill (failure experiment), whose result they would spoil.
"""

import contextlib
import json
import time
from collections.abc import Callable
from dataclasses import replace
from http import HTTPStatus
from pathlib import Path

from board_lessons.actions import REBUILD_SECONDS_MAX, SECONDS, Action, Kind, State, Status

from board_cli.deployment import clubs
from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import STOP_TIMEOUT_SECONDS
from board_cli.drills import boards, drill_lock
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.services import SERVICES, Service
from board_cli.supervisor.action_effects import Effect, ExtraProcess, management_command, traffic
from board_cli.supervisor.http_server import Request, Response
from board_cli.waiting import attempts

RESULT_SECONDS = 60  # How long a failure, or the end of a rebuild, stays listed.
POLL_SECONDS = 0.05
SERVICE_OF_GROUP = {service.group: service for service in SERVICES.values() if service.group}
Key = tuple[Kind, str]  # An action's kind and group.


class Actions:
    """The running actions of one board. `stop_worker` is the only step that differs under Docker Compose."""

    def __init__(self, layout: Layout, stop_worker: Callable[[Service], Effect]) -> None:
        self._layout = layout
        self._groups = [group for group, service in SERVICE_OF_GROUP.items() if service.name not in layout.services_off]
        self._stop_worker = stop_worker
        self._listed: dict[Key, Action] = {}
        self._running: dict[Key, Effect] = {}
        self._ending: list[Effect] = []
        self._published: Status | None = None
        self._publish()

    def respond(self, request: Request) -> Response | None:
        """Return None if the request is for another route."""
        handle = {"/actions/start": self._start, "/actions/end": self._end}.get(request.path)
        if request.method != "POST" or handle is None:
            return None
        self.tick()
        try:
            handle(_parse(request.body, self._groups))
        except drill_lock.Busy as busy:
            return Response(HTTPStatus.CONFLICT, {"title": str(busy)})
        except (CliError, OSError) as error:
            return Response(HTTPStatus.BAD_REQUEST, {"title": str(error)})
        return Response(HTTPStatus.OK, {})

    def tick(self) -> None:
        """End the actions that are due, and note those that have ended by themselves. Call this every few seconds."""
        for key, effect in list(self._running.items()):
            state = effect.poll()
            if state != State.RUNNING:
                del self._running[key]
                self._note_result(key, state)
            elif time.time() >= self._listed[key].until:
                self._end(key)
        self._ending = [effect for effect in self._ending if effect.poll() == State.RUNNING]
        self._publish()

    def close(self) -> None:
        for key in list(self._running):
            self._end(key)
        for _ in attempts(2 * STOP_TIMEOUT_SECONDS, POLL_SECONDS):  # A child is killed after half of this time.
            self.tick()
            if not self._ending:
                break
        self._layout.paths.actions_file.unlink(missing_ok=True)

    def _start(self, key: Key) -> None:
        _require_learners_board(self._layout)
        if key in self._running:
            return
        kind, group = key
        seconds = REBUILD_SECONDS_MAX if kind == Kind.REBUILD else SECONDS
        log = self._layout.paths.log_file(f"{group} {kind}".strip())
        held = drill_lock.take_bare(self._layout)  # A drill that takes it next finds this action in the file.
        try:
            self._running[key] = self._begin_effect(kind, group, log)
            self._listed[key] = Action(kind, group, until=time.time() + seconds, log=str(log))
            self._publish()
        finally:
            held.release()

    def _begin_effect(self, kind: Kind, group: str, log: Path) -> Effect:
        if kind == Kind.TRAFFIC:
            return ExtraProcess(traffic(self._layout), log)
        service = SERVICE_OF_GROUP[group]
        if kind == Kind.STOP:
            return self._stop_worker(service)
        command = "worker" if kind == Kind.CONSUMER else "rebuild"
        return ExtraProcess(management_command(self._layout, service, command), log)

    def _end(self, key: Key) -> None:
        effect = self._running.pop(key, None)
        if effect is None:
            return
        effect.end()
        self._ending.append(effect)
        is_cut_short = self._listed[key].kind == Kind.REBUILD  # The other kinds have no work to complete.
        self._note_result(key, State.FAILED if is_cut_short else State.FINISHED)
        self._publish()

    def _note_result(self, key: Key, state: State) -> None:
        action = self._listed.pop(key)
        if state == State.FAILED or action.kind == Kind.REBUILD:
            self._listed[key] = replace(action, state=state, until=time.time() + RESULT_SECONDS)

    def _publish(self) -> None:
        services = {group: SERVICE_OF_GROUP[group].name for group in self._groups}
        status = Status(services, list(self._listed.values()))
        if status != self._published:
            with contextlib.suppress(OSError):  # A full disk must not end the board. The next tick tries again.
                write_atomically(self._layout.paths.actions_file, status.encode())
                self._published = status


def _parse(body: bytes, groups: list[str]) -> Key:
    """Raises CliError if the body names no action of this board."""
    try:
        fields = json.loads(body)
        kind = Kind(fields["kind"])
    except (ValueError, TypeError, KeyError, RecursionError):
        raise CliError(f"kind: one of {', '.join(Kind)} is needed") from None
    group = fields.get("group", "")
    allowed = [""] if kind == Kind.TRAFFIC else groups
    if group not in allowed:
        raise CliError(f"group: {group!r} is not allowed; {kind} takes {', '.join(allowed) or 'none'}")
    return kind, group


def _require_learners_board(layout: Layout) -> None:
    """Raises CliError on a board that is a club's or public. Staff can choose the club mode at any time."""
    if isinstance(layout, DrillLayout):
        boards.check_site(layout)
    elif objection := clubs.objection(layout):
        raise CliError(f"actions are off, because {objection}")
    elif clubs.is_stored_as_club(layout):
        raise CliError(f"actions are off, because {clubs.STORED_AS_CLUB}")
