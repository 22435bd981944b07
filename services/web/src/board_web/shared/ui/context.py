"""The context processor for every page: the user, the boards for the menu, and the visitor's display preferences."""

from typing import Any

from board_rules.reading.policy import MEMBERS
from django.conf import settings
from django.http import HttpRequest
from django.utils.translation import get_language

from board_web.shared.clients import reader
from board_web.shared.clients.board import boards
from board_web.shared.live.badges import badges
from board_web.shared.live.parts import PARTS_ALONE
from board_web.shared.ui.reversing import cached_reverse

# Maps each preference cookie to its allowed values. The defaults are the browser's language and theme, spacious rows, keyboard
# shortcuts, and showing the Kafka offsets of events.
CHOICES = {
    settings.LANGUAGE_COOKIE_NAME: tuple(dict(settings.LANGUAGES)),
    "theme": ("light", "dark"),
    "rows": ("tight",),
    "shortcuts": ("off",),
    "events": ("off",),
}


def choices_of(request: HttpRequest) -> dict[str, str]:
    return {name: value for name, value in request.COOKIES.items() if value in CHOICES.get(name, ())}


def page(request: HttpRequest) -> dict[str, Any]:
    return {
        "request": request,
        "user": request.user,
        "unseen": lambda: badges.of(request.user.pk or 0),  # The number of new notifications.
        "services_off": settings.SERVICES_OFF,
        "boards": boards.for_people(),
        # The base template. A re-rendering for a live update (PARTS_ALONE) needs only the page's changing fragments.
        "frame": "pages/parts.html" if request.META.get(PARTS_ALONE) else "pages/base.html",
        # The menu entry to highlight.
        "section": request.path.split("/")[1],
        "language": get_language(),
        "languages": settings.LANGUAGES,
        "in_compose": bool(settings.COMPOSE_BROKERS),  # Whether the board runs under Docker Compose.
        # A members-only site refuses a guest's stream of updates.
        "has_no_stream": lambda: not request.user.is_authenticated and reader.scope().policy.site == MEMBERS,
        "chosen": choices_of(request),
        # Where the visitor returns to after choosing a language or logging in. Some paths accept only POST.
        "here": request.get_full_path() if request.method == "GET" else request.GET.get("next", cached_reverse("pages:home")),
    }
