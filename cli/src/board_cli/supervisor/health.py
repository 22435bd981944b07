"""The health of one process for `./board status`, from the supervisor's state and the process's /readyz.

That route responds with `problems`, which make the process unready, and `warnings`, which do not. Each maps the name of a
component to a message (`servicekit.runtime.health`).
"""

from dataclasses import dataclass
from enum import Enum

import requests

from board_cli.deployment.loopback import probe
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.deployment.state import ProcessState
from board_cli.upkeep import republishing

PROBE_TIMEOUT_SECONDS = 3.0
# These are the components whose warnings are reported.
LOG_WATCH = "log watch"
PROXY = "proxy"
MAIL = "mail"
OF_TASKS = ("tasks", "errands")


class Condition(Enum):
    """What a probe has found."""

    OK = "ok"
    NOTED = "ok, but"  # Its background tasks have a warning.
    NEEDS_REPAIR = "needs repair"  # The Kafka log and the service's database disagree.
    REFUSES_VISITORS = "refuses visitors"
    MAIL_WAITS = "cannot send mail"
    NOT_READY = "not ready"
    NO_ANSWER = "no answer"
    DOWN = "down"  # The supervisor does not count it as ready. The detail is its status there, such as "restarting".


@dataclass(frozen=True)
class Health:
    """A condition, by which callers decide, and a detail, which they only show. `str` gives the whole text."""

    condition: Condition
    detail: str = ""

    @property
    def is_healthy(self) -> bool:
        return self.condition in (Condition.OK, Condition.NOTED)

    def __str__(self) -> str:
        label = self.condition.value
        match self.condition:
            case Condition.OK:
                return label
            case Condition.NOTED:
                return f"{label} {self.detail}"
            case Condition.NO_ANSWER:
                return f"{label} ({self.detail})"
            case Condition.DOWN:
                return self.detail
            case _:
                return f"{label}: {self.detail}"


def of_process(process: ProcessState, spec: ProcessSpec) -> Health:
    """Return the health of one of the supervisor's children."""
    if process.status == "starting" and spec.ready_url is not None:  # It may be running, and know what it lacks.
        health = at_url(spec.ready_url)
        if health.condition is Condition.NOT_READY:
            return health
    if process.status != "ready":
        return Health(Condition.DOWN, process.status)
    url = spec.ready_url or spec.metrics_url  # A broker that hangs is still "ready" to the supervisor.
    return Health(Condition.OK) if url is None else at_url(url)


def at_url(url: str) -> Health:
    """Probe a /readyz or a broker's metrics."""
    try:
        response = probe(url, PROBE_TIMEOUT_SECONDS)
    except requests.RequestException as error:
        return Health(Condition.NO_ANSWER, type(error).__name__)
    return _of_response(response)


def _of_response(response: requests.Response) -> Health:
    """Return the most urgent of the conditions that the response reports."""
    warnings = _warnings(response)
    if LOG_WATCH in warnings:
        return Health(Condition.NEEDS_REPAIR, republishing.with_program(warnings[LOG_WATCH]))
    if PROXY in warnings:
        return Health(Condition.REFUSES_VISITORS, warnings[PROXY])
    if not response.ok:
        return Health(Condition.NOT_READY, _problems(response))
    if MAIL in warnings:
        return Health(Condition.MAIL_WAITS, warnings[MAIL])
    if notes := [text for component, text in warnings.items() if component in OF_TASKS]:
        return Health(Condition.NOTED, "; ".join(notes))
    return Health(Condition.OK)


def _warnings(response: requests.Response) -> dict[str, str]:
    """Return the warnings by component. A body of another form, such as a broker's metrics, has none."""
    try:
        return {component: str(text) for component, text in response.json()["warnings"].items()}
    except (ValueError, LookupError, TypeError, AttributeError):
        return {}


def _problems(response: requests.Response) -> str:
    try:
        return "; ".join(f"{component}: {text}" for component, text in response.json()["problems"].items())
    except (ValueError, LookupError, TypeError, AttributeError):
        return response.text[:120]
