"""Lets the Helm chart's Jobs wait for other pods, and logs what they are waiting for."""

from collections.abc import Callable
from functools import partial

import requests

from board_cli.deployment.layout import Layout
from board_cli.deployment.loopback import probe
from board_cli.errors import CliError
from board_cli.waiting import wait_until

WAIT_SECONDS = 600.0
POLL_SECONDS = 2.0
RESPONSE_SECONDS = 10.0


def say(text: str) -> None:
    print(text, flush=True)  # noqa: T201 - this is the pod's log


def wait_for(what: str, condition: Callable[[], bool], seconds: float = WAIT_SECONDS) -> None:
    """Raises CliError if the condition does not become true in time."""
    say(f"waiting for {what}")
    if not wait_until(condition, seconds, POLL_SECONDS):
        raise CliError(f"waited {seconds:.0f} s for {what}; see kubectl get pods")


def wait_for_services(layout: Layout) -> None:
    for name, url in layout.urls().items():
        wait_for(name, partial(_is_ready, url))


def _is_ready(url: str) -> bool:
    try:
        return probe(f"{url}/readyz", RESPONSE_SECONDS).ok
    except requests.RequestException:
        return False
