"""Views for display preferences (language, theme, row density, shortcuts, event details), which are stored in cookies."""

from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_http_methods, require_safe

from board_web.forum.pages.views.accounts import safe_next
from board_web.shared.ui.context import CHOICES
from board_web.shared.ui.responses import see_other

YEAR_SECONDS = 365 * 24 * 3600


@require_safe
def show(request: HttpRequest) -> HttpResponse:
    return render(request, "pages/settings.html", {"has_new_password": request.GET.get("password") == "changed"})


@csrf_exempt  # Another site could at most change a colour; and a page for guests needs no token, so it is the same for all.
@require_http_methods(["GET", "HEAD", "POST"])
def choose(request: HttpRequest) -> HttpResponse:
    """Set each submitted preference as a cookie of the same name. An empty value restores the default."""
    if request.method != "POST":
        return see_other(reverse("pages:settings"))
    response = see_other(safe_next(request))
    for name, values in CHOICES.items():
        value = request.POST.get(name)
        if value in values:
            response.set_cookie(
                name, value, max_age=YEAR_SECONDS, samesite="Lax", httponly=True, secure=settings.SESSION_COOKIE_SECURE
            )
        elif value is not None:
            response.delete_cookie(name)
    return response
