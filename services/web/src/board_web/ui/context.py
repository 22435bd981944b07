"""What every template has: the boards for the menu, and how this visitor wants to see the page."""

from typing import Any

from django.conf import settings
from django.http import HttpRequest
from django.utils.translation import get_language

from board_web import smtp
from board_web.clients.board import boards
from board_web.live.badges import badges
from board_web.live.parts import PARTS_ALONE
from board_web.ui.reversing import cached_reverse

# What a visitor can choose: cookie -> its values. Without the cookie: the browser's language and theme, roomy rows, keys, and the
# place of events.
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
        "unseen": lambda: badges.of(request.user.pk or 0),
        "boards": boards.for_people(),
        # What surrounds a page that people may keep open.
        "frame": "pages/parts.html" if request.META.get(PARTS_ALONE) else "pages/base.html",
        # The part of the site that the menu marks.
        "section": request.path.split("/")[1],
        "language": get_language(),
        "languages": settings.LANGUAGES,
        "sends_mail": smtp.is_configured(),
        "in_compose": bool(settings.COMPOSE_BROKERS),
        "chosen": choices_of(request),
        # Where a visitor comes back to after choosing a language or logging in. Some paths only take forms.
        "here": request.get_full_path() if request.method == "GET" else request.GET.get("next", cached_reverse("pages:home")),
    }
