"""The visitor (reader) of the current request, and their scope: the boards that they may read (docs/private.md).

The reader is a context variable, so that service requests, the menu and cache keys can use it without views passing it on.
`ui.reading.ReadingMiddleware` sets it. A background worker has no reader, and must name a user or send the service key.
The policy says which audience (everybody, members or staff) may read each board. `lease` is this process's expiring copy of it.
"""

from collections.abc import Callable
from contextvars import ContextVar

from board_rules.reading.lease import IN_DOUBT, lease
from board_rules.reading.policy import STAFF, UNRESTRICTED, Policy, Scope, audience_of
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User

# The scope of a reader whose permissions cannot be determined: that of a guest on a site that only staff may read.
NOTHING = Scope(Policy(STAFF))


class Reader:
    """Resolves the user and scope lazily and caches them, so that a whole page is rendered under one policy."""

    def __init__(self, find_user: Callable[[], User | None]) -> None:
        self._find_user = find_user
        self._found: tuple[User | None, Scope] | None = None

    def resolve(self) -> tuple[User | None, Scope]:
        """Return the user and scope. While nothing is private, everybody reads as a guest, which needs no session or token."""
        if self._found is None:
            user = None if lease.scope(STAFF).policy.is_public else self._find_user()  # Asking as STAFF never raises.
            try:
                self._found = user, lease.scope(audience_of(user))
            except Unavailable:
                self._found = user, NOTHING
        return self._found

    def forget(self) -> None:
        self._found = None


current = ContextVar[Reader | None]("reader", default=None)


def user() -> User | None:
    """Return the member whose token is sent with read requests that name no user."""
    reader = current.get()
    return None if reader is None else reader.resolve()[0]


def scope() -> Scope:
    """Return what the reader may read: NOTHING if that cannot be determined, and everything outside a request."""
    reader = current.get()
    return UNRESTRICTED if reader is None else reader.resolve()[1]


def require_scope() -> Scope:
    """Return what the reader may read. Raises Unavailable if that cannot be determined."""
    if (found := scope()) is NOTHING:
        raise Unavailable(IN_DOUBT)
    return found
