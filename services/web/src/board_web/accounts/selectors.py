"""Reading."""

import threading
from collections.abc import Iterable

from cachetools import TTLCache
from django.db.models import Value

from board_web.accounts.models import Departure, User
from board_web.accounts.names import SHAPE, fold

# What `names_of` gives for somebody who has deleted their account.
LEFT = ""
KNOWN_MAX = 10_000
# For so long a process may show a name that another one has deleted.
KNOWN_SECONDS = 2.0
_known = TTLCache[int, str | None](KNOWN_MAX, KNOWN_SECONDS)
_lock = threading.Lock()


def user_by_name(name: str) -> User | None:
    """The one of this name, however it is spelled."""
    folded = fold(name)
    return User.objects.filter(folded_name=folded).first() if SHAPE.fullmatch(folded) else None


def names_of(user_ids: Iterable[int]) -> dict[int, str | None]:
    """The names of these people, in one query at most: LEFT for those who have left, None for those who never had an account."""
    wanted = set(user_ids)
    with _lock, _known.timer:
        names = {user_id: _known[user_id] for user_id in wanted if user_id in _known}
    if missing := wanted - names.keys():
        found: dict[int, str | None] = dict.fromkeys(missing)
        left = Departure.objects.filter(user_id__in=missing).values_list("user_id", Value(LEFT))
        found.update(User.objects.filter(id__in=missing).values_list("id", "name").union(left, all=True))
        with _lock:
            _known.update(found)
        names |= found
    return names


def forget_names() -> None:
    """Make this process look them up again."""
    with _lock:
        _known.clear()
