"""Finds the account behind the token of a request to the REST API."""

from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request
from servicekit.rest.identity import caller_of
from servicekit.rest.problems import NotFound

from board_web.accounts.models import User


def account_of(request: Request) -> User:
    """Return the caller's account, or raise NotFound if there is none.

    Raises AuthenticationFailed if the database has a revocation that the cached list lacks, as while Valkey is down.
    """
    caller = caller_of(request)
    user = User.objects.filter(id=caller.id).first()
    if user is None:
        raise NotFound("the token's owner has no account")
    if caller.generation < user.token_generation:
        raise AuthenticationFailed("the token has been revoked; log in again", "token_revoked")
    return user
