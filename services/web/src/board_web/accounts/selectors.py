"""Read-only queries on user accounts. Names are cached briefly, because every page shows many of them."""

import threading
from collections.abc import Iterable
from typing import NamedTuple

from board_rules import mentions
from board_rules.name_history import Holder, NameHistory, resolve_among
from cachetools import TTLCache
from django.db.models import Case, Q, QuerySet, Value, When
from django.db.models.functions import Coalesce
from django.utils import timezone
from servicekit.db.long_lists import long_list

from board_web.accounts import past_names
from board_web.accounts.models import Departure, User
from board_web.accounts.name_keys import TYPED_MAX, fold, plain, skeleton
from board_web.accounts.names import could_be_stored

DELETED_ACCOUNT_NAME = ""  # `names_of` returns this for an account that has a `Departure` row.
CACHE_ENTRIES_MAX = 10_000
CACHE_TTL_SECONDS = 2.0  # A name may still show for this long after another process has deleted it, if Valkey is down.


class Person(NamedTuple):
    """What pages show of an author. `name` may be DELETED_ACCOUNT_NAME, and is None if there never was an account."""

    name: str | None
    is_staff: bool = False
    picture_hash: str = ""  # Empty without a picture, and while the account is suspended or waiting.


# Whom a word could mean, in the order of `NameHistory.candidates`, with their present names. A waiting account has None.
Candidates = dict[Holder, str | None]

_known = TTLCache[int, Person](CACHE_ENTRIES_MAX, CACHE_TTL_SECONDS)  # By user id.
_mentioned = TTLCache[str, Candidates](CACHE_ENTRIES_MAX, CACHE_TTL_SECONDS)  # By the word after an `@`.
_lock = threading.Lock()


def is_active() -> Q:
    """Match the accounts that are neither waiting nor suspended."""
    return Q(Q(suspended_reason="") | Q(suspended_until__lte=timezone.now()), is_waiting=False)


def user_by_name(name: str) -> User | None:
    """Find a user by name, ignoring case and character width."""
    folded = fold(name)
    return User.objects.filter(folded_name=folded).first() if could_be_stored(folded) else None


def imported_authors() -> QuerySet[User]:
    """Return the rows that stand in for imported authors whose texts are no member's."""
    return User._base_manager.filter(author__isnull=False, author__member_id=None)


def imported_authors_named(name: str) -> QuerySet[User]:
    """Find imported authors by their name, which several may share, or by "#" and an id."""
    name = name.replace("\0", " ").strip()
    return imported_authors().filter(Q(author__name__iexact=name) | Q(folded_name=name))


def names_near(typed: str) -> list[str]:
    """Return the names that look like this text (the same `skeleton`), or equal it without accents and spaces (`plain`)."""
    if not could_be_stored(typed):
        return []
    shape, letters = skeleton(typed.strip()[:TYPED_MAX]), plain(typed)
    return list(User.objects.filter(Q(skeleton=shape) | Q(plain_name=letters)).values_list("name", flat=True))


def names_of(user_ids: Iterable[int]) -> dict[int, str | None]:
    """Map user ids to names in at most one query. A name may be DELETED_ACCOUNT_NAME, and is None for an unknown id."""
    return {user_id: person.name for user_id, person in people_of(user_ids).items()}


def people_of(user_ids: Iterable[int]) -> dict[int, Person]:
    """Return what pages show of these people, in one query at most."""
    ids = set(user_ids)
    with _lock, _known.timer:  # The timer freezes the cache's clock, so no entry expires between the test and the read.
        people = {user_id: _known[user_id] for user_id in ids if user_id in _known}
    if new_ids := ids - people.keys():
        new_people = dict.fromkeys(new_ids, Person(None))
        wanted = long_list(new_ids)
        # Deleted accounts get constant columns (name, is_staff, picture), so that one UNION reads both tables.
        departures = Departure.objects.filter(user_id__in=wanted).values_list(
            "user_id", Value(DELETED_ACCOUNT_NAME), Value(False), Value("")
        )
        picture = Case(When(is_active(), then="profile__picture_hash"))  # NULL for an inactive account.
        users = User._base_manager.filter(id__in=wanted)  # With imported authors, whose names are in a table of their own.
        rows = users.values_list("id", Coalesce("author__name", "name"), "is_staff", picture).union(departures, all=True)
        new_people |= {user_id: Person(name, is_staff, picture_hash or "") for user_id, name, is_staff, picture_hash in rows}
        with _lock:
            _known.update(new_people)
        people |= new_people
    return people


def mentioned_by(words: Iterable[str]) -> dict[str, str | None]:
    """Map each word after an `@` that is typed now to the name of the mentioned member, or to None, in at most one query."""
    now = timezone.now()
    names = {}
    for word, candidates in mention_candidates(words).items():
        holder = resolve_among(list(candidates), now, now)
        names[word] = candidates[holder] if holder else None
    return names


def mention_candidates(words: Iterable[str]) -> dict[str, Candidates]:
    """Map each word after an `@` to the members who have or had a name that it begins with, in at most one query."""
    word_set = set(words)
    with _lock, _mentioned.timer:
        cached = {word: _mentioned[word] for word in word_set if word in _mentioned}
    folded_words = {word: mentions.fold(word) for word in word_set - cached.keys()}
    if not folded_words:
        return cached
    present_names = past_names.find_holders({name for folded in folded_words.values() for name in mentions.names_in(folded)})
    history = NameHistory(present_names)
    loaded = {}
    for word, folded in folded_words.items():
        loaded[word] = {holder: present_names[holder] for holder in history.candidates(folded)}
    with _lock:
        _mentioned.update(loaded)
    return cached | loaded


def forget_names() -> None:
    """Clear this process's name caches."""
    with _lock:
        _known.clear()
        _mentioned.clear()
