"""The rule of who may read what. Every service decides with a `Scope`, and nothing here does I/O.

The site and each board (a forum section) have an audience, and a reader must belong to both. A post (or article) has the audience
of the board that it is on now. Who sees a text that staff have hidden is decided by the service that stores it, and not here.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, TypeVar

EVERYBODY, MEMBERS, STAFF = AUDIENCES = ("everybody", "members", "staff")  # From the widest audience to the narrowest.
SITE_AUDIENCES = (EVERYBODY, MEMBERS)
Id = TypeVar("Id", int, str)


def audience_of(user: Any) -> str:
    """Return the narrowest audience that an API caller or a Django user belongs to. None is a guest."""
    if user is None or not user.is_authenticated:
        return EVERYBODY
    return STAFF if user.is_staff else MEMBERS


def admits(required: str, audience: str) -> bool:
    """Whether a reader of `audience` may read what is meant for `required`."""
    return AUDIENCES.index(audience) >= AUDIENCES.index(required)


@dataclass(frozen=True)
class Policy:
    """The audiences of the site and of all boards. `revision` changes with them, and whenever a post is moved."""

    site: str = EVERYBODY
    boards: Mapping[int, str] = field(default_factory=dict)
    revision: str = ""
    site_is_inherited: bool = False  # Whether the site's audience dates from a release before 2.0.

    @cached_property
    def narrowest(self) -> str:
        return max({self.site, *self.boards.values()}, key=AUDIENCES.index)

    @property
    def is_public(self) -> bool:
        return self.narrowest == EVERYBODY

    def audience_of_board(self, board_id: int) -> str:
        """Return who may read a board, given the site's audience. An unknown board counts as the narrowest one."""
        return max(self.site, self.boards.get(board_id, self.narrowest), key=AUDIENCES.index)


@dataclass(frozen=True)
class Scope:
    """What one audience may read. `look_up` maps ids of posts to their current audiences; an unknown post is staff-only."""

    policy: Policy = field(default_factory=Policy)
    audience: str = EVERYBODY
    look_up: Callable[[Collection[int]], Mapping[int, str]] = lambda article_ids: {}

    @property
    def may_enter(self) -> bool:
        """Whether this audience may read the site at all."""
        return admits(self.policy.site, self.audience)

    @property
    def sees_all(self) -> bool:
        return admits(self.policy.narrowest, self.audience)

    @cached_property
    def board_ids(self) -> tuple[int, ...] | None:
        """The ids of the boards that this audience may read, or None if it may read all."""
        return None if self.sees_all else tuple(sorted(filter(self.may_read_board, self.policy.boards)))

    @property
    def cache_key(self) -> str:
        """A part for the keys of shared caches. Two scopes with the same key may read the same posts."""
        return "all" if self.sees_all else f"{self.audience}-{self.policy.site}-{self.policy.revision}"

    def may_read_board(self, board_id: int | str) -> bool:
        return admits(self.policy.audience_of_board(int(board_id)), self.audience)

    def readable(self, article_ids: Iterable[Id]) -> set[Id]:
        """Return the ids of the posts that this audience may read now. Raises Unavailable if the lookup fails.

        A read model must ask this about every post that it shows, because the board in its own copy may be outdated.
        """
        wanted = set(article_ids)
        if self.sees_all or not wanted:
            return wanted
        required = self.look_up({int(article_id) for article_id in wanted})
        return {article_id for article_id in wanted if admits(required.get(int(article_id), STAFF), self.audience)}


UNRESTRICTED = Scope(audience=STAFF)
