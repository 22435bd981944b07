"""The page on which a member sees the apps that stay logged in to their account, and logs them out."""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.views.decorators.http import require_http_methods
from servicekit.rest.fields import parse_id
from servicekit.rest.problems import NotFound

from board_web.accounts import refresh_tokens
from board_web.accounts.models import User
from board_web.shared.ui.errors import nobody
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import signed_in


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def manage(request: HttpRequest, user: User) -> HttpResponse:
    token_id = parse_id(request.POST.get("token_id"))
    if token_id is None:
        context = {"tokens": refresh_tokens.of(user), "idle_days": refresh_tokens.IDLE_DAYS}
        return render(request, "personal/apps.html", context)
    try:
        refresh_tokens.revoke(user, token_id)
    except NotFound:
        return nobody(request)
    return see_other(reverse("personal:apps"))
