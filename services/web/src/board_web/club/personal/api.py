"""The REST API for a member's own account: reading it, changing its name and password, downloading its data, and deleting it."""

from contextlib import suppress
from typing import Any

from django.core.exceptions import ValidationError
from django.http import FileResponse
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.exceptions import Throttled
from rest_framework.permissions import IsAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest.fields import IdField, StringField, TimeField
from servicekit.rest.problems import FieldForbidden, NotFound

from board_web.accounts import limits, renaming, second_factor, services
from board_web.accounts.api import NameField, weak_password
from board_web.accounts.callers import account_of
from board_web.accounts.models import User
from board_web.club.personal import export, leaving
from board_web.club.personal.export_schema import ExportOutput


class OwnAccountOutput(serializers.Serializer[Any]):
    id = IdField()
    name = serializers.CharField()
    email = serializers.CharField(allow_null=True)
    is_staff = serializers.BooleanField()
    has_second_factor = serializers.BooleanField()
    created_at = TimeField()
    next_name_change_at = TimeField(allow_null=True, help_text="When the name can be changed again; null if it can be now.")


class _ConfirmedInput(serializers.Serializer[Any]):
    password = StringField(
        min_length=1, max_length=services.PASSWORD_MAX, trim_whitespace=False, help_text="The current password."
    )


class NameChangeInput(_ConfirmedInput):
    name = NameField(max_length=100, help_text="The new name, by the same rules as for signing up.")


class PasswordChangeInput(_ConfirmedInput):
    new_password = StringField(min_length=8, max_length=services.PASSWORD_MAX, trim_whitespace=False)


class AccountDeletionInput(_ConfirmedInput):
    pass


class _OwnView(APIView):
    """A view of the caller's own account."""

    permission_classes = (IsAuthenticated,)

    def handle_exception(self, exc: Exception) -> Response:
        if isinstance(exc, limits.TooMany):
            exc = Throttled(exc.seconds)
        elif isinstance(exc, services.WrongPassword):
            # A 401 would tell the client that its token is not valid.
            exc = FieldForbidden("password", "this is not the current password", "wrong_password")
        return super().handle_exception(exc)


class AccountView(_OwnView):
    @extend_schema(responses=OwnAccountOutput)
    def get(self, request: Request) -> Response:
        """The account of the token's owner."""
        return _account_response(account_of(request))


class NameView(_OwnView):
    @extend_schema(request=NameChangeInput, responses=OwnAccountOutput)
    def put(self, request: Request) -> Response:
        """Change your name, at most once in 30 days. Your tokens stay valid.

        The codes in `errors` include `wrong_password` and `name_too_soon` (403), and `name_taken` (409). A wrong password counts
        as a failed log-in.
        """
        given = NameChangeInput(data=request.data)
        given.is_valid(raise_exception=True)
        user = account_of(request)
        services.confirm_password(user, password=given.validated_data["password"], address=request.META["REMOTE_ADDR"])
        renaming.change_own(user, given.validated_data["name"])
        return _account_response(user)


class PasswordView(_OwnView):
    @extend_schema(request=PasswordChangeInput, responses={204: None})
    def put(self, request: Request) -> Response:
        """Change your password. This ends all your sessions, tokens and refresh tokens, so log in again afterwards.

        A weak new password gets 403. So does a wrong current one, which counts as a failed log-in.
        """
        given = PasswordChangeInput(data=request.data)
        given.is_valid(raise_exception=True)
        try:
            services.password_change(account_of(request), **given.validated_data, address=request.META["REMOTE_ADDR"])
        except ValidationError as error:
            raise weak_password("new_password", error) from error
        return Response(status=status.HTTP_204_NO_CONTENT)


class DeletionView(_OwnView):
    # This is a POST, because the password needs a body, which many clients and proxies drop from a DELETE.
    @extend_schema(request=AccountDeletionInput, responses={204: None})
    def post(self, request: Request) -> Response:
        """Delete your account, with its posts, comments, likes and votes. **This cannot be undone.**

        A post with other members' comments stays as an empty post. All your tokens end, so a retry gets 401 or 404. The codes in
        `errors` are `wrong_password` (403), which counts as a failed log-in, and `last_staff` (409).
        """
        given = AccountDeletionInput(data=request.data)
        given.is_valid(raise_exception=True)
        user = account_of(request)
        services.confirm_password(user, password=given.validated_data["password"], address=request.META["REMOTE_ADDR"])
        with suppress(NotFound):  # A concurrent request has deleted it.
            leaving.account_delete(user, by=user)
        return Response(status=status.HTTP_204_NO_CONTENT)


class DataView(_OwnView):
    """A person's own data."""

    @extend_schema(responses=ExportOutput)
    def get(self, request: Request) -> FileResponse:
        """Everything of the token's owner: account, posts, comments, likes, blocks and reports. Ten times an hour."""
        return export.download(account_of(request))


def _account_response(user: User) -> Response:
    account = {
        "id": user.id,
        "name": user.name,
        "email": user.email or None,
        "is_staff": user.is_staff,
        "has_second_factor": second_factor.of(user) is not None,
        "created_at": user.created_at,
        "next_name_change_at": renaming.next_change_at(user),
    }
    return Response(OwnAccountOutput(account).data)
