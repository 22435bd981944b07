"""The REST API for signing up, logging in and staying logged in. Each returns a bearer token."""

from datetime import timedelta
from typing import Any

from django.core.exceptions import ValidationError
from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers, status
from rest_framework.exceptions import AuthenticationFailed, PermissionDenied, Throttled
from rest_framework.permissions import AllowAny
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.outbox.publishing import now
from servicekit.rest.fields import BooleanField, IdField, StringField, TextField, TimeField
from servicekit.rest.identity import KEYWORD
from servicekit.rest.problems import FieldForbidden

from board_web.accounts import keys, limits, refresh_tokens, second_factor, services
from board_web.accounts.models import APP_NAME_MAX, EMAIL_MAX, User
from board_web.accounts.names import NAME_MAX, NAME_MIN, SHAPE

LIFETIME = timedelta(hours=1)
# These patterns only document names in the OpenAPI schema; `names.parse_name` validates them.
NAME_PATTERN = f"^{SHAPE.pattern}$"
# No pattern can express all that `names.parse_name` accepts, so the sign-up pattern covers the usual names in Cyrillic, Greek,
# Hebrew, Arabic, Chinese with Japanese, and Devanagari and Thai with their vowel signs. Each entry matches one letter.
SCRIPT_LETTERS = (
    *("[Ё-џҐґ]", "[Α-ΡΣ-Ωά-ία-ώ]", "[א-ת]", "[ء-غف-يپچژکگی]", "[々ぁ-ゖァ-ヺー一-鿕]"),
    *("[अ-ह][\u093e-\u094d]?[\u0901-\u0903]?", "[ก-ฮะาเ-ไ][\u0e31\u0e34-\u0e39]?[\u0e47-\u0e4c]?"),
)
_NEW_NAME = "|".join((NAME_PATTERN, *(f"^{letter}(?: ?{letter})*$" for letter in SCRIPT_LETTERS)))
_ANY_SCRIPT = "[^ -~]"  # Any character that is not printable ASCII.
_NAME_OR_EMAIL = f"{NAME_PATTERN}|^[!-~]+@[!-~¡-힣]+$|{_ANY_SCRIPT}"
_WHITESPACE = r"[\u0009-\u000d\u001c-\u0020\u0085\u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]"  # For `str.strip`.
_NULL_OR_BLANK = rf"\u0000|^{_WHITESPACE}*$"  # DRF's CharField rejects these texts, although `_ANY_SCRIPT` may match them.


@extend_schema_field({"type": "string", "minLength": NAME_MIN, "maxLength": NAME_MAX, "pattern": _NEW_NAME})
class NameField(serializers.CharField):
    """The name of a person; `names.parse_name` looks at it."""


@extend_schema_field({"type": "string", "maxLength": EMAIL_MAX, "pattern": _NAME_OR_EMAIL, "not": {"pattern": _NULL_OR_BLANK}})
class NameOrEmailField(serializers.CharField):
    """What somebody logs in with."""


class LogInInput(serializers.Serializer[Any]):
    name: serializers.CharField = NameOrEmailField(
        max_length=EMAIL_MAX, help_text="The name or the e-mail address of the account."
    )
    password = StringField(min_length=1, max_length=services.PASSWORD_MAX, trim_whitespace=False)
    code: Any = StringField(required=False, allow_blank=True, max_length=second_factor.CODE_MAX, help_text="Of a second factor.")
    stay_logged_in = BooleanField(required=False, help_text="Whether the response also has a `refresh_token`.")
    rotate_refresh_token = BooleanField(
        required=False, help_text="With `stay_logged_in`: whether refreshing replaces the refresh token, which exposes a theft."
    )
    app_name = TextField(
        required=False,
        allow_blank=True,
        max_length=APP_NAME_MAX,
        help_text="With `stay_logged_in`: the name by which the member recognizes this app in the settings.",
    )

    def credentials(self) -> dict[str, Any]:
        """Return the validated fields without those about staying logged in."""
        about_staying = ("stay_logged_in", "rotate_refresh_token", "app_name")
        return {name: value for name, value in self.validated_data.items() if name not in about_staying}


class SignUpInput(LogInInput):
    code = None  # This removes the inherited field.
    name = NameField(max_length=100, help_text="Names in further scripts than those of the pattern are accepted too.")
    password = StringField(min_length=8, max_length=services.PASSWORD_MAX, trim_whitespace=False)
    invitation = StringField(
        required=False, allow_blank=True, max_length=1000, help_text="The link of an invitation, or the code at its end."
    )


class TokenOutput(serializers.Serializer[Any]):
    id = IdField()
    name = serializers.CharField()
    token = serializers.CharField()
    expires_at = TimeField()
    refresh_token = serializers.CharField(
        required=False,
        help_text="Only with `stay_logged_in`, or for a refresh token that rotates. Keep it secret. "
        f"It ends after {refresh_tokens.IDLE_DAYS} days without use.",
    )


class RefreshTokenInput(serializers.Serializer[Any]):
    refresh_token = StringField(min_length=1, max_length=200, trim_whitespace=False)


class WaitingOutput(serializers.Serializer[Any]):
    id = IdField()
    name = serializers.CharField()
    is_waiting = serializers.BooleanField()


class _AnonymousView(APIView):
    """A view whose credentials are in the request's body."""

    authentication_classes = ()
    permission_classes = (AllowAny,)

    def get_authenticate_header(self, request: Request) -> str:
        """Name the scheme for a 401. The view itself ignores tokens, so that an expired one cannot block a log-in."""
        return KEYWORD  # "Bearer"


class AccountsView(_AnonymousView):
    """People."""

    @extend_schema(request=SignUpInput, responses={201: TokenOutput, 202: WaitingOutput})
    def post(self, request: Request) -> Response:
        """Sign up. The response holds a token, or is a 202 without one if staff have to approve the account first.

        403 with the code `sign_up_closed`, `invitation_required` or `invitation_invalid` in `errors` when the board does not
        take this visitor.
        """
        given = SignUpInput(data=request.data)
        given.is_valid(raise_exception=True)
        try:
            user = services.sign_up(**given.credentials(), address=request.META["REMOTE_ADDR"])
        except ValidationError as error:
            raise weak_password("password", error) from error
        except limits.TooMany as error:
            raise Throttled(error.seconds) from error
        if user.is_waiting:
            return Response(WaitingOutput(user).data, status=status.HTTP_202_ACCEPTED)
        return _logged_in(user, given)


class TokensView(_AnonymousView):
    """Tokens."""

    @extend_schema(request=LogInInput, responses={201: TokenOutput})
    def post(self, request: Request) -> Response:
        """Log in. The token is valid for an hour, unless it is revoked. A suspended or waiting account gets 403."""
        given = LogInInput(data=request.data)
        given.is_valid(raise_exception=True)
        try:
            user = services.log_in(**given.credentials(), address=request.META["REMOTE_ADDR"])
        except services.Suspended as error:
            raise PermissionDenied(str(error), "suspended") from error
        except services.Waiting as error:
            raise PermissionDenied(str(error), "waiting") from error
        except services.WrongPassword as error:
            raise AuthenticationFailed("wrong name or password", "wrong_password") from error
        except second_factor.WrongCode as error:
            raise AuthenticationFailed("this account needs an unused `code` of its second factor", "wrong_code") from error
        except limits.TooMany as error:
            raise Throttled(error.seconds) from error
        return _logged_in(user, given)


class RefreshView(_AnonymousView):
    @extend_schema(request=RefreshTokenInput, responses={201: TokenOutput})
    def post(self, request: Request) -> Response:
        """Get a new token for a refresh token. A fixed refresh token stays the same, and is not in the response.

        If you logged in with `rotate_refresh_token`, store the response's `refresh_token` in place of the one you sent. That one
        works for another minute. Sending it later logs the app out, because somebody must have copied it.

        After a 401 with the code `refresh_token_invalid`, the member has to log in again.
        """
        given = RefreshTokenInput(data=request.data)
        given.is_valid(raise_exception=True)
        try:
            user, next_token = refresh_tokens.redeem(given.validated_data["refresh_token"])
        except refresh_tokens.InvalidToken as error:
            problem = "the refresh token is unknown, expired, replaced or revoked; log in again"
            raise AuthenticationFailed(problem, "refresh_token_invalid") from error
        return _token(user, next_token)


class RevokeView(_AnonymousView):
    @extend_schema(request=RefreshTokenInput, responses={204: None})
    def post(self, request: Request) -> Response:
        """Log out by ending a refresh token. An unknown one also gets 204.

        Discard your access token too, because it stays valid for the rest of its hour.
        """
        given = RefreshTokenInput(data=request.data)
        given.is_valid(raise_exception=True)
        refresh_tokens.log_out(given.validated_data["refresh_token"])
        return Response(status=status.HTTP_204_NO_CONTENT)


def weak_password(field: str, error: ValidationError) -> FieldForbidden:
    """Convert the error of Django's password validators to that of a request's field."""
    # The length is already validated, so the password can break only one more rule at a time.
    return FieldForbidden(field, error.messages[0], error.error_list[0].code or "invalid")


def _logged_in(user: User, given: LogInInput) -> Response:
    if not given.validated_data.get("stay_logged_in"):
        return _token(user)
    rotates = given.validated_data.get("rotate_refresh_token", False)
    refresh_token = refresh_tokens.issue(user, given.validated_data.get("app_name", ""), rotates=rotates)
    return _token(user, refresh_token)


def _token(user: User, refresh_token: str | None = None) -> Response:
    output = {"id": user.id, "name": user.name, "token": keys.token_for(user, LIFETIME), "expires_at": now() + LIFETIME}
    if refresh_token is not None:
        output["refresh_token"] = refresh_token
    return Response(TokenOutput(output).data, status=status.HTTP_201_CREATED, headers={"Cache-Control": "private, no-store"})
