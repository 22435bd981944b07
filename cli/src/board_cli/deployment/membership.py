"""Which brokers a board has after `./board brokers add` and `remove`, and which of these commands has not finished.

Only the holder of the drill lock writes the file while the board runs, and the supervisor starts and stops brokers to match it.
A board that has the brokers that it began with has no file.
"""

import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path

from board_cli.errors import CliError
from board_cli.files import sync, write_atomically
from board_cli.installation import PROGRAM

FILE = "brokers.json"
# Each id has its own ports, so this also bounds the ports of a board.
BROKER_IDS = range(1, 10)


@dataclass(frozen=True)
class Membership:
    """The node ids of the board's own cluster."""

    # The number of brokers that the board began with, which decides their ports and the names of their directories.
    initial_count: int
    brokers: tuple[int, ...]
    # The brokers that also have the controller role.
    controllers: tuple[int, ...]
    # The port base of the addresses that a dynamic quorum (KIP-853) has in its log; None while the quorum is static.
    quorum_port_base: int | None = None
    # The broker of an unfinished command. One that is being removed leaves `brokers` once it may be stopped.
    adding: int | None = None
    removing: int | None = None
    # Whether a drill has added the broker `removing`, so that the supervisor removes it if the drill does not.
    is_of_drill: bool = False

    @classmethod
    def initial(cls, count: int) -> "Membership":
        ids = tuple(range(1, count + 1))
        return cls(count, ids, ids)

    @property
    def is_dynamic(self) -> bool:
        return self.quorum_port_base is not None

    @property
    def unfinished(self) -> str:
        """A message about the command that has not finished, or an empty string."""
        if self.removing is not None:
            return f"the removal of broker {self.removing} has not finished; {PROGRAM} brokers remove {self.removing} resumes it"
        if self.adding is not None:
            return f"the addition of broker {self.adding} has not finished; {PROGRAM} brokers add resumes it"
        return ""

    def save(self, data: Path) -> None:
        """Replace the file atomically and durably. Raises CliError if it cannot be written."""
        path = data / FILE
        try:
            if self == Membership.initial(self.initial_count):
                path.unlink(missing_ok=True)
                sync(data)
            else:
                write_atomically(path, json.dumps(asdict(self)) + "\n")
        except OSError as error:
            raise CliError(f"{path} cannot be written: {error.strerror}") from error


def stored(data: Path) -> Membership | None:
    """Return the stored membership, or None without a file. Raises CliError if it is damaged."""
    path = data / FILE
    if not os.path.exists(path):
        return None
    try:
        fields = json.loads(path.read_text("utf-8"))
        found = Membership(**fields | {name: tuple(fields[name]) for name in ("brokers", "controllers")})
        ids = {found.initial_count, *found.brokers, *({found.adding, found.removing} - {None})}
        if not (set() < {*found.controllers} <= {*found.brokers} and ids <= {*BROKER_IDS}):
            raise ValueError("its ids are not those of a board")
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise CliError(
            f"{path}, the list of this board's brokers, cannot be read ({error}); repair it as docs/operating.md describes"
        ) from error
    return found
