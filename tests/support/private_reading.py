"""The `reading` fixture: lets a test set the reading policy (who may read which board) that this process's lease fetches."""

from collections.abc import Iterator
from typing import Any

import pytest


class Reading:
    """Stands in for `/v1/reading`. `asked` has the paths of all requests."""

    def __init__(self) -> None:
        self.is_down = self.is_inherited = False
        self.asked: list[str] = []
        self.site, self.boards, self.posts, self.revision = "everybody", {}, {}, 0

    def set(self, site: str | None = None, boards: dict[Any, str] | None = None, posts: dict[Any, Any] | None = None) -> None:
        """Change the policy with immediate effect. `boards` adds audiences by board id, and `posts` board ids by post id."""
        from board_rules.reading.lease import lease

        self.site = site or self.site
        self.boards |= {int(board_id): audience for board_id, audience in (boards or {}).items()}
        self.posts |= {int(article_id): int(board_id) for article_id, board_id in (posts or {}).items()}
        self.revision += 1
        lease.expire()

    def respond(self, path: str, *, is_optional: bool = False, ids: str = "") -> dict[str, Any]:
        from board_rules.reading.policy import Policy
        from servicekit.rest.problems import Unavailable

        self.asked.append(path)
        if self.is_down:
            raise Unavailable("the article service is down")
        if path == "reading":
            return {
                "site": self.site,
                "boards": self.boards,
                "revision": str(self.revision),
                "site_is_inherited": self.is_inherited,
            }
        policy, known = Policy(self.site, self.boards), [post_id for post_id in ids.split(",") if int(post_id) in self.posts]
        return {"items": [{"id": post_id, "reading": policy.audience_of_board(self.posts[int(post_id)])} for post_id in known]}


@pytest.fixture
def reading(monkeypatch: pytest.MonkeyPatch) -> Iterator[Reading]:
    """A fake of the reading policy, which gives the site and each board an audience: everybody, members or staff."""
    from board_rules.reading.lease import lease

    fake = Reading()
    monkeypatch.setenv("READING_CHECKS", "strict")
    monkeypatch.setattr("board_rules.reading.lease._ask", fake.respond)
    lease.reset()
    yield fake
    lease.reset()
