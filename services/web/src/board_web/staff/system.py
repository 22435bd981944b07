"""The page that says in plain words whether the board is well."""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_safe

from board_web.accounts.models import User
from board_web.ui.signed_in import for_staff


@require_safe
@for_staff
def show(request: HttpRequest, user: User) -> HttpResponse:
    return render(request, "staff/system.html")
