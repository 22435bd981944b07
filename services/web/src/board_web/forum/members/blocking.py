"""Pages on which a member blocks or unblocks another user, and sees whom they have blocked."""

from http import HTTPStatus

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse, reverse_lazy
from django.views.decorators.http import require_http_methods, require_safe

from board_web.accounts import former_names
from board_web.accounts.models import User
from board_web.accounts.selectors import people_of
from board_web.forum.moderation import blocks
from board_web.forum.notifications.blocks import changing
from board_web.shared.ui.errors import nobody
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import signed_in

BLOCKS = reverse_lazy("members:blocks")


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def block(request: HttpRequest, user: User, name: str) -> HttpResponse:
    """Block a user, or unblock them with `blocked=0`. A GET, as after logging in, redirects to the page with the button."""
    person = former_names.owner_of(name)
    if person is None:
        return nobody(request)  # The 404 page for an unknown user.
    if request.method == "POST" and request.POST.get("blocked") == "0":
        with changing(user):  # A transaction, after which the new list is sent to the notification service.
            blocks.unblock(user, person)
    elif request.method == "POST" and blocks.blockable_by(user).contains(person):
        try:
            with changing(user):
                blocks.block(user, person)
        except blocks.TooManyBlocks:
            return _list(request, user, HTTPStatus.CONFLICT)
    return see_other(BLOCKS if request.POST.get("next") == str(BLOCKS) else reverse("pages:person", args=[person.name]))


@require_safe
@signed_in
def show_blocks(request: HttpRequest, user: User) -> HttpResponse:
    return _list(request, user, HTTPStatus.OK)


def _list(request: HttpRequest, user: User, status: HTTPStatus) -> HttpResponse:
    blocked_people = blocks.people_blocked_by(user)
    # One query fills the cache for all avatars.
    people_of(person.id for person in blocked_people)
    context = {"people": blocked_people, "is_full": len(blocked_people) >= blocks.BLOCKS_MAX, "most": blocks.BLOCKS_MAX}
    return render(request, "members/blocks.html", context, status=status)
