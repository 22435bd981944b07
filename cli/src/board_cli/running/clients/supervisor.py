"""Asks the supervisor of a running board to restart or stop processes (`board_cli.supervisor.process_api`)."""

import contextlib
import http.client
import json
import os
from collections.abc import Sequence
from enum import StrEnum
from http import HTTPStatus
from pathlib import Path

from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, require_running, running_state
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.waiting import attempts

TIMEOUT_SECONDS = 120.0  # The supervisor has one thread, and may be waiting for a fork server's imports.
POLL_SECONDS = 0.05
SETTING_PREFIXES = ("BOARD_", "OTEL_", "SSL_CERT_FILE")


class Action(StrEnum):
    RESTART = "restart"
    RELOAD = "reload"  # Like RESTART, but a stopped process stays stopped.
    STOP = "stop"
    DEV = "dev"  # Stop the process for as long as `./board dev` holds its lock.


def require_ready(data: Path) -> Layout:
    """Return the running board's layout. Raises CliError unless its control port is open."""
    layout, state = require_running(data)
    if state.phase != "ready":
        raise CliError(f"the board is {state.phase}; try again when {PROGRAM} up has said that it is ready")
    return layout


def process_names(layout: Layout, words: Sequence[str]) -> list[str]:
    """Return the processes that a user means by names such as `popular-worker`. Raises CliError for an unknown name."""
    known = {part.name.replace(" ", "-"): spec.name for spec in layout.processes() for part in (spec, *spec.parts)}
    names = []
    for word in hyphenated(words):
        if word not in known:
            raise CliError(f"there is no process {word!r}; there are {', '.join(sorted(known))}")
        names.append(known[word])
    return list(dict.fromkeys(names))


def hyphenated(words: Sequence[str]) -> list[str]:
    """Return the names as Compose spells them. `status` shows `popular worker`, so people type that too."""
    names: list[str] = []
    for word in words:
        if names and word in ("worker", "jobs"):
            names[-1] += f"-{word}"
        else:
            names.append(word.replace(" ", "-"))
    return names


def request(layout: Layout, action: Action, names: Sequence[str]) -> None:
    _call(layout, "POST", f"/processes/{action}", json.dumps({"names": names}))


def wait_for(layout: Layout, name: str, *statuses: str) -> ProcessState:
    """Wait until the process has one of these statuses. Raises CliError on a timeout, or if the board stops."""
    for _ in attempts(TIMEOUT_SECONDS, POLL_SECONDS):
        state = running_state(layout)
        if state is None:
            raise CliError("the board has stopped")
        for process in state.processes:
            if process.name == name and process.status in statuses:
                return process
    raise CliError(f"{name} is not {statuses[0]} after {TIMEOUT_SECONDS:.0f} s; see {PROGRAM} logs {name}")


def adopt_settings(layout: Layout) -> None:
    """Give this process the board's settings, such as BOARD_ZONE, in place of those of its own shell."""
    of_board = _call(layout, "GET", "/environment")
    for name in list(os.environ):
        if name.startswith(SETTING_PREFIXES):
            del os.environ[name]
    os.environ.update({name: value for name, value in of_board.items() if name.startswith(SETTING_PREFIXES)})


def _call(layout: Layout, method: str, path: str, body: str | None = None) -> dict[str, str]:
    connection = http.client.HTTPConnection(layout.control_host, layout.port_numbers.control_port, timeout=TIMEOUT_SECONDS)
    try:
        with contextlib.closing(connection):
            connection.request(method, path, body, {"Authorization": f"Bearer {layout.paths.control_token_file.read_text()}"})
            response = connection.getresponse()
            fields: dict[str, str] = json.load(response)
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise CliError(f"the supervisor does not respond ({error}); see {PROGRAM} status") from error
    if response.status != HTTPStatus.OK:
        raise CliError(fields["title"])
    return fields
