"""What each process of web starts before its first request. The setting SERVER_HOOKS lists these functions in their order."""

from django.conf import settings
from servicekit.config import debug_mode
from servicekit.worker import hooks

from board_web.base.site.current import current
from board_web.base.site.mode import is_club
from board_web.forum.visits.recording import visits
from board_web.server import catching_up


def follow_site() -> None:
    """Load the site's settings, and keep them current. Among them is whether members may see the Kafka console."""
    current.follow(*catching_up.LOADERS)
    catching_up.follow_changes()


def refuse_debug_mode_for_club() -> None:
    """Exit if staff have made this a club's board. That choice is in the database, where the settings cannot see it."""
    if settings.DEBUG and is_club():
        debug_mode.refuse(debug_mode.CLUB_OBJECTION)


def start_threads() -> None:
    """Start the thread that stores visits, and those of the functions that an AppConfig lists in `beside_pages`."""
    visits.follow()
    for function in hooks.functions("beside_pages"):
        function()
