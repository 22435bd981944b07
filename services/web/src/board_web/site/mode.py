"""Who is told about the log behind the board.

- A learner's board shows everybody the brokers, the addresses of events, the lessons and the console.
- A club's board shows none of them on its pages. Staff reach the console from their own area.
- A board that began without a public URL, or before there were modes, has none until somebody chooses. With a public URL only its
  staff see these things, and else everybody does.
"""

from django.conf import settings
from servicekit.runtime.board_mode import CLUB, LEARNER


def fixed_mode() -> str:
    """The value of BOARD_MODE, which wins over the choice of staff; empty without it."""
    return str(settings.MODE)


def current_mode() -> str:
    """One of `models.Mode`; empty on a board that never chose."""
    from board_web.site.current import current  # noqa: PLC0415 - it needs the models, and `live` is imported without Django

    return fixed_mode() or current.site.mode


def is_club() -> bool:
    return current_mode() == CLUB


def opens_console() -> bool:
    """Whether the mode lets everybody read the console, also where that is not the default."""
    return current_mode() == LEARNER and not settings.CONSOLE_IS_FOR_STAFF


def kafka_is_for_staff() -> bool:
    """Whether the console, the lessons and the drills do not exist for members and guests."""
    return is_club() if current_mode() else bool(settings.KAFKA_IS_FOR_STAFF)
