"""Stores which brokers a board has after `./board brokers add` and `remove`, and which of these commands has not finished.

While the board runs, only the holder of the drill lock writes the file; that lock admits one failure experiment (drill) or change
of brokers at a time. The supervisor starts and stops brokers to match the file. A board with its initial brokers has no file.
"""

import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path

from tinykraft_wire.macos import fsync_path

from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.installation import PROGRAM

FILE = "brokers.json"
BROKERS = 3  # The default number of brokers, and the replication factor from that number on.
MIN_ISR = 2
BROKER_IDS = range(1, 10)  # Each id has its own ports, so this also bounds the ports of a board.


@dataclass(frozen=True)
class Membership:
    """The node ids of the board's own cluster."""

    # The number of brokers that the board began with, which decides their ports and the names of their directories.
    initial_count: int
    brokers: tuple[int, ...]
    controllers: tuple[int, ...]  # The brokers that also have the controller role.
    # The board's base port when the dynamic quorum (KIP-853) wrote the voters' addresses to its log; None for a static quorum.
    quorum_port_base: int | None = None
    # The id of the broker that an unfinished command adds or removes. A leaving broker stays in `brokers` until it is empty.
    adding: int | None = None
    removing: int | None = None
    # Whether the broker in `removing` was added by a drill. The supervisor then removes it if the drill fails to.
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
                fsync_path(data)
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
        membership = Membership(**fields | {name: tuple(fields[name]) for name in ("brokers", "controllers")})
        ids = {membership.initial_count, *membership.brokers, *({membership.adding, membership.removing} - {None})}
        controllers = {*membership.controllers}
        if not (controllers and controllers <= {*membership.brokers} and ids <= {*BROKER_IDS}):
            raise ValueError("its ids are not those of a board")
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise CliError(
            f"{path}, the list of this board's brokers, cannot be read ({error}); repair it as docs/board-brokers.md describes"
        ) from error
    return membership
