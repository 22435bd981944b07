"""The site's mode, which decides who sees that the board runs on Kafka.

- In learner mode, everybody sees the brokers, the offsets of events, the lessons and the console (the cluster's live pages).
- In club mode, the pages show none of them. Staff reach the console from their own area.
- A site has no mode, until somebody chooses one, if it began without a public URL or before modes existed. Then only staff see
  these things if the site has a public URL now, and otherwise everybody does.
"""

from django.conf import settings
from servicekit.config.board_mode import CLUB, LEARNER


def fixed_mode() -> str:
    """Return the value of BOARD_MODE, which overrides the choice of staff, or an empty string."""
    return str(settings.MODE)


def current_mode() -> str:
    """Return a value of `models.Mode`, or an empty string if none was chosen."""
    from board_web.base.site.current import current  # noqa: PLC0415 - it needs the models, and `live` is imported without Django

    return fixed_mode() or current.site.mode


def is_club() -> bool:
    return current_mode() == CLUB


def opens_console() -> bool:
    """Return whether the mode makes the console public, even where that is not the default."""
    return current_mode() == LEARNER and not settings.CONSOLE_IS_FOR_STAFF


def kafka_is_for_staff() -> bool:
    """Return whether the console, the lessons and the drills (failure experiments) are hidden from members and guests."""
    return is_club() if current_mode() else bool(settings.KAFKA_IS_FOR_STAFF)
