"""The first page of the staff area: the checklist of a new board, and what waits for staff."""

from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_safe

from board_web.accounts.models import User
from board_web.moderation.views import staff
from board_web.ui.signed_in import for_staff


@require_safe
@for_staff
def show(request: HttpRequest, user: User) -> HttpResponse:
    return staff.queue(request)
