"""Client for the process supervisor's control port, which starts drills (failure experiments) and reports on them.

Under Docker Compose, the container `drills` serves this port. A board in Kubernetes has none.
"""

from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from django.conf import settings
from servicekit.rest.problems import Unavailable

from board_web.clients.http import Refused, ask
from board_web.deployment import Control, is_published_on_loopback
from board_web.site import mode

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
    """This board cannot run the drill; the message says why."""


def _port() -> Control | None:
    """Return the control port, unless drills are off. Under Docker Compose they are only for a learner's own board."""
    port: Control | None = settings.CONTROL
    if port is None or not settings.COMPOSE_BROKERS:
        return port
    # The container `drills` decides the same from its variables, but web may have been restarted alone with other ones.
    is_on = is_published_on_loopback() and not settings.PROXIES and not mode.is_club() and port.token_file.exists()
    return port if is_on else None


def _ask(control: Control, method: str, body: dict[str, Any] | None = None) -> Any:
    """Send a request to the supervisor. Raises Refused if it rejects it, and Unavailable if it is down."""
    try:
        token = control.token_file.read_text("ascii").strip()
    except OSError as error:
        raise Unavailable(f"the supervisor has left no token: {error.strerror}") from error
    headers = {"Authorization": f"Bearer {token}"}
    return ask(method, f"{control.url}/run", body=body, headers=headers).body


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
    if (port := _port()) is None:
        raise NotPossible("this board has no control port")
    try:
        return Run(**_ask(port, "POST", {"name": name, "replicas": replicas, "by": by}))
    except Refused as refusal:
        if refusal.status == HTTPStatus.CONFLICT:
            raise Busy from refusal
        raise NotPossible(refusal.problem.get("title", "")) from refusal
