"""The command `board`, which runs, maintains and checks a board. cli/README.md has a map of the packages."""

from tinykraft_wire.aliases import install

from board_cli._aliases import ALIASES

__version__ = "1.4.0"

install(ALIASES)  # Keeps the former import paths of renamed modules and names working.
