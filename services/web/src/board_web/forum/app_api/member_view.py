"""The base of the REST views for a member's own data."""

from django.core.exceptions import PermissionDenied
from rest_framework.permissions import BasePermission, IsAuthenticated
from rest_framework.request import Request

from board_web.accounts.models import User
from board_web.forum.pages.api import ReaderView
from board_web.shared.ui.reading import reader_of


class MemberView(ReaderView):
    """Requires a token. A session cookie does not count."""

    def get_permissions(self) -> list[BasePermission]:
        return [IsAuthenticated()]


def member_of(request: Request) -> User:
    """Return the caller's account. Raises PermissionDenied if there is no active one, as for the tokens of a load test."""
    user = reader_of(request._request)
    if user is None:
        raise PermissionDenied("this token belongs to no active account; get one from POST /v1/tokens")
    return user
