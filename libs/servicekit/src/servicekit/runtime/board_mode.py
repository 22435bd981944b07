"""BOARD_MODE: whether the board is a club's or a learner's. Each service that needs it decides alike, from its own variables."""

import os

from servicekit.runtime import environment, public_url

VARIABLE = "BOARD_MODE"
CLUB, LEARNER = "club", "learner"


def read() -> str:
    """The variable's value; empty when it is not set. A bad one ends the process."""
    return environment.choice(VARIABLE, (CLUB.upper(), LEARNER.upper()), "").lower() if os.environ.get(VARIABLE) else ""


def of_new_board() -> str:
    """The mode with which a board begins; empty for none.

    A public board is a club's, unless the operator asks with BOARD_CONSOLE that everybody sees Kafka.
    """
    shows_console = os.environ.get("BOARD_CONSOLE", "").strip().lower() == "everybody"
    return read() or (CLUB if public_url.read() and not shows_console else "")
