"""A board that is started as the club guide says: with a public URL, which also secures it, and without `--brokers`."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import log_guard
from running_board import OPEN_FORUM, EmbeddedBoard


class SmallClub(EmbeddedBoard):
    """It has the ports of one broker, so it needs a memory limit or BOARD_LOW_MEMORY=on. `printed` is the output of `up`."""

    def __init__(self, data: Path, environment: dict[str, str] | None = None) -> None:
        super().__init__(data, brokers=1, environment=OPEN_FORUM | (environment or {}))
        self.environment["BOARD_PUBLIC_URL"] = self.urls["web"]  # Visitors then need no proxy.
        self.printed = ""

    def up(self, *options: str) -> None:
        log_guard.expect("supervisor", "without https:// passwords cross the network")
        self.printed = self.must("up", "--detach", "--port-base", str(self.layout.port_base), *options)


@contextmanager
def small_club(data: Path) -> Iterator[SmallClub]:
    """Start a club in low-memory mode, and stop it when the block ends."""
    board = SmallClub(data, {"BOARD_LOW_MEMORY": "on"})
    try:
        board.up()
        yield board
    finally:
        board.down()
        board.reserved_ports.close()
