"""The reader of the current request, and what they may read (docs/private.md).

It is a context variable, so that requests to the services, the menu and the cache keys follow it without a view passing it on.
`ui.reading.ReadingMiddleware` sets it. A worker has no reader, and has to name a user or send the service key itself.
"""

from collections.abc import Callable
from contextvars import ContextVar

from board_rules.reading.lease import IN_DOUBT, lease
from board_rules.reading.policy import STAFF, UNRESTRICTED, Policy, Scope, audience_of
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User

# The scope of a reader whose rights are in doubt.
NOTHING = Scope(Policy(STAFF))


class Reader:
    """Finds its user and scope on first use, and keeps them, so that one page is made under one policy."""

    def __init__(self, find_user: Callable[[], User | None]) -> None:
        self._find_user = find_user
        self._found: tuple[User | None, Scope] | None = None

    def resolve(self) -> tuple[User | None, Scope]:
        """While nothing is private, everybody reads as a guest, which needs neither the session nor a token."""
        if self._found is None:
            user = None if lease.scope(STAFF).policy.is_public else self._find_user()
            try:
                self._found = user, lease.scope(audience_of(user))
            except Unavailable:
                self._found = user, NOTHING
        return self._found

    def forget(self) -> None:
        self._found = None


current = ContextVar[Reader | None]("reader", default=None)


def user() -> User | None:
    """Return the member whose token goes with a read that names no user."""
    reader = current.get()
    return None if reader is None else reader.resolve()[0]


def scope() -> Scope:
    """Return what the reader may read, which is NOTHING when in doubt. Outside a request it is unrestricted."""
    reader = current.get()
    return UNRESTRICTED if reader is None else reader.resolve()[1]


def require_scope() -> Scope:
    """Return what the reader may read. Raises Unavailable when in doubt."""
    if (found := scope()) is NOTHING:
        raise Unavailable(IN_DOUBT)
    return found
