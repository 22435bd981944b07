"""Tests of `Posting`, which posts in threads during a drill and measures when each post appears, against fake services.

`Posting` counts the posts that were accepted (`taken`), `refused`, visible (`shown`) and not yet visible (`waiting`).
`silence_seconds` is the longest delay until a post was visible, and `newest_shown` the time of the newest visible post.
`FakePeople` accepts every second request (`asked` counts them), lists the posts only once its `shown` is set, and does not
respond to reads while `silent`.
"""

import time
from collections.abc import Iterator

import pytest
from board_cli.drills import posting as module
from board_cli.drills.posting import Posting
from waiting import wait_until

from .fakes import FakePeople


@pytest.fixture
def people() -> FakePeople:
    return FakePeople()


@pytest.fixture
def posting(people: FakePeople, monkeypatch: pytest.MonkeyPatch) -> Iterator[Posting]:
    monkeypatch.setattr(module, "INTERVAL_SECONDS", 0.001)
    with Posting(people, 0.001) as posting:  # type: ignore[arg-type]
        yield posting


def test_posts_are_counted_and_their_delay_is_measured(people: FakePeople, posting: Posting) -> None:
    wait_until(lambda: people.asked > 10, "posts")
    began, asked = time.monotonic(), people.asked
    # Wait for three more requests: the first may have started before `began`, and every second one is refused.
    wait_until(lambda: people.asked > asked + 2, "later posts")
    assert (posting.shown, posting.silence_seconds, posting.newest_shown) == (0, 0.0, 0.0)
    assert posting.waiting > 0
    people.shown = True
    assert posting.wait_for_next(30)
    assert posting.lost(30) == 0
    assert posting.taken == posting.shown == len(people.taken)
    assert posting.refused == people.asked // 2
    assert posting.silence_seconds > 0.0
    assert posting.newest_shown > began
    assert max(posting.longest_wait(0, began), posting.longest_wait(began, time.monotonic())) == posting.silence_seconds
    assert posting.longest_wait(began, began) == 0.0


@pytest.mark.parametrize("silent", [False, True])
def test_posts_that_never_appear_count_as_lost(people: FakePeople, posting: Posting, silent: bool) -> None:
    people.silent = silent
    wait_until(lambda: len(people.taken) > 1, "posts")
    assert not posting.wait_for_next(0)
    assert posting.lost(0) == len(people.taken)
