"""Views for requesting an export of a user's own data, waiting while a background task writes it, and downloading it.

The file is looked up by the logged-in user and has no id in its URL, so nobody can fetch another user's export.
"""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse_lazy
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.outbox.publishing import now

from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.club.personal import export_files
from board_web.club.personal.export import response_with
from board_web.club.personal.views.data import too_many_downloads
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import signed_in

PATH = reverse_lazy("personal:export")
# The page reloads every 2 s, but only in the first 10 s, when most exports finish, because reloading interrupts screen readers.
REFRESH_SECONDS, REFRESHING_SECONDS = 2, 10


@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def export(request: HttpRequest, user: User) -> HttpResponse:
    if request.method == "POST":
        try:
            export_files.request(user)
        except limits.TooMany as error:
            return too_many_downloads(request, error)
        return see_other(PATH)
    found = export_files.latest(user)
    response = render(request, "personal/export.html", {"export": found})
    # `due_at` is set while the export is unfinished.
    if found is not None and found.due_at and (now() - found.created_at).total_seconds() < REFRESHING_SECONDS:
        response["Refresh"] = str(REFRESH_SECONDS)
    return response


@require_safe
@signed_in
def file(request: HttpRequest, user: User) -> HttpResponse:
    stored = export_files.open_file(user)
    return see_other(PATH) if stored is None else response_with(user, stored)  # type: ignore[return-value]  # only passed on
