"""Reads BOARD_MODE: whether the site serves a real community ("club", Kafka is hidden) or teaches Kafka ("learner")."""

import os

from servicekit.config import public_url
from servicekit.runtime import environment

VARIABLE = "BOARD_MODE"
CLUB, LEARNER = "club", "learner"


def read() -> str:
    """Return the mode, or an empty string if it is not set. The process exits if it is invalid."""
    return environment.choice(VARIABLE, (CLUB.upper(), LEARNER.upper()), "").lower() if os.environ.get(VARIABLE) else ""


def of_new_board() -> str:
    """Return the initial mode of a new installation (a board), or an empty string if it is undecided.

    Without BOARD_MODE, a board with a public URL is in club mode, unless BOARD_CONSOLE shows the Kafka console to everybody.
    """
    shows_console = os.environ.get("BOARD_CONSOLE", "").strip().lower() == "everybody"
    return read() or (CLUB if public_url.read() and not shows_console else "")
