"""The actions that a learner starts from the console, and the file in which the control port lists them (ADR 0032).

The file describes running processes only, and each start of the control port replaces it.
"""

import json
import time
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path

FILE_NAME = "actions.json"  # It is in the directory of the control port's token.


class Kind(StrEnum):
    STOP = "stop"  # Keep a group's worker stopped.
    CONSUMER = "consumer"  # Run a second worker in a group.
    TRAFFIC = "traffic"
    REBUILD = "rebuild"


class State(StrEnum):
    RUNNING = "running"
    FINISHED = "finished"
    FAILED = "failed"


SECONDS = 300  # How long an action lasts, unless somebody ends it earlier.
REBUILD_SECONDS_MAX = 1800
LOAD_OPTIONS = ("--seconds", str(SECONDS), "--rate", "10", "--no-wait")  # The traffic is `./board load` with these options.


@dataclass(frozen=True)
class Action:
    kind: str
    group: str  # It is empty for traffic.
    until: float  # The Unix time at which a running action is ended, or an ended one is no longer listed.
    state: str = State.RUNNING
    log: str = ""  # The path of the file with its output.


@dataclass(frozen=True)
class Status:
    services: dict[str, str]  # The name of the service of each of the board's consumer groups.
    actions: list[Action]

    @property
    def running(self) -> list[Action]:
        return [action for action in self.actions if action.state == State.RUNNING]

    def encode(self) -> str:
        return json.dumps(asdict(self))


def read(path: Path) -> Status | None:
    """Return None if no control port has written the file. Expired actions are left out, because it may have been killed."""
    try:
        fields = json.loads(path.read_bytes())
    except (OSError, ValueError):
        return None
    actions = [Action(**action) for action in fields["actions"]]
    return Status(fields["services"], [action for action in actions if action.until > time.time()])
