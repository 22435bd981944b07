"""Client for the process supervisor's control port, which runs drills (failure experiments) and the console's actions.

Under Docker Compose, the container `drills` serves this port. A board in Kubernetes has none.
"""

from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from board_lessons import actions
from django.conf import settings
from servicekit.rest.problems import Unavailable

from board_web.base.deployment import Control, is_published_on_loopback
from board_web.base.site import mode
from board_web.shared.clients.http import Refused, ask

RUNNING, FAILED = "running", "failed"


@dataclass(frozen=True)
class Run:
    """One run of a drill. `by` names the user who started it (empty from a shell); `outcome` is None until it has ended."""

    id: str
    name: str
    by: str
    replicas: int
    began: str
    state: str
    steps: list[dict[str, Any]]
    outcome: dict[str, Any] | None
    problem: str | None  # Why the run failed.

    @property
    def is_running(self) -> bool:
        return self.state == RUNNING


class Busy(Exception):
    """Another drill is running."""


class NotPossible(Exception):
    """This board cannot run the drill or the action; the message says why."""


def _port() -> Control | None:
    """Return the control port, unless drills are off. Under Docker Compose they are only for a learner's own board."""
    port: Control | None = settings.CONTROL
    if port is None or not settings.COMPOSE_BROKERS:
        return port
    # The container `drills` decides the same from its variables, but web may have been restarted alone with other ones.
    is_on = is_published_on_loopback() and not settings.PROXIES and not mode.is_club() and port.token_file.exists()
    return port if is_on else None


def _ask(control: Control, method: str, body: dict[str, Any] | None = None, path: str = "/run") -> Any:
    """Send a request to the supervisor. Raises Refused if it rejects it, and Unavailable if it is down."""
    try:
        token = control.token_file.read_text("ascii").strip()
    except OSError as error:
        raise Unavailable(f"the supervisor has left no token: {error.strerror}") from error
    headers = {"Authorization": f"Bearer {token}"}
    return ask(method, f"{control.url}{path}", body=body, headers=headers).body


def status() -> tuple[Run | None, list[str]]:
    """Return the latest run and the names of the available drills. Raises Unavailable if the supervisor fails."""
    if (port := _port()) is None:
        return None, []
    try:
        found = _ask(port, "GET")
    except Refused as refusal:
        raise Unavailable(f"the supervisor has refused: {refusal}") from refusal
    return None if found["run"] is None else Run(**found["run"]), found["offered"]


def latest() -> Run | None:
    """Return the latest run, or None if there is none or no supervisor. Raises Unavailable if the supervisor fails."""
    return status()[0]


def start(name: str, replicas: int, by: str) -> Run:
    """Start a drill. Raises Busy, NotPossible, or Unavailable if the supervisor is down."""
    return Run(**_post("/run", {"name": name, "replicas": replicas, "by": by}))


def action_status() -> actions.Status | None:
    """Return the console's actions, or None unless this is a learner's own board. It reads a file, and sends no request."""
    port = _port()
    if port is None or mode.is_club() or settings.PUBLIC_URL or settings.PROXIES:
        return None
    return actions.read(port.token_file.with_name(actions.FILE_NAME))


def start_action(kind: str, group: str) -> None:
    """Raises what `start` does."""
    _post("/actions/start", {"kind": kind, "group": group})


def end_action(kind: str, group: str) -> None:
    """Raises what `start` does."""
    _post("/actions/end", {"kind": kind, "group": group})


def _post(path: str, body: dict[str, Any]) -> Any:
    if (port := _port()) is None:
        raise NotPossible("this board has no control port")
    try:
        return _ask(port, "POST", body, path)
    except Refused as refusal:
        if refusal.status == HTTPStatus.CONFLICT:
            raise Busy from refusal
        raise NotPossible(refusal.problem.get("title", "")) from refusal
