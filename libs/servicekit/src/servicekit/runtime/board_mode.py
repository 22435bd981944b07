"""Reads BOARD_MODE: whether the message board runs for a club (Kafka is hidden) or for a learner (Kafka is on display)."""

import os

from servicekit.runtime import environment, public_url

VARIABLE = "BOARD_MODE"
CLUB, LEARNER = "club", "learner"


def read() -> str:
    """Return the mode, or an empty string if it is not set. The process exits if it is invalid."""
    return environment.choice(VARIABLE, (CLUB.upper(), LEARNER.upper()), "").lower() if os.environ.get(VARIABLE) else ""


def of_new_board() -> str:
    """Return the initial mode of a new board, or an empty string if it is undecided.

    A board with a public URL is a club's, unless BOARD_CONSOLE shows the Kafka console to everybody.
    """
    shows_console = os.environ.get("BOARD_CONSOLE", "").strip().lower() == "everybody"
    return read() or (CLUB if public_url.read() and not shows_console else "")
