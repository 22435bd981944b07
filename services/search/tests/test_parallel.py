"""Two workers that index events on PostgreSQL block each other only when their events conflict.

`has_to_wait(first, second)` runs `second` while the transaction of `first` is open, and returns whether it was blocked.
`index.indexing.apply_all(offsets, events)` indexes events, and `start_over` empties the index.
"""

import pytest
from overlapping import has_to_wait
from searching import Index, post, saying
from servicekit.envelope import Envelope

pytestmark = [pytest.mark.ci, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]


def test_only_the_same_article_or_millisecond_or_a_new_index_makes_a_worker_wait(index: Index) -> None:
    def overlap(first: Envelope, second: Envelope) -> bool:
        return has_to_wait(lambda: index.indexing.apply_all([], [first]), lambda: index.indexing.apply_all([], [second]))

    assert not overlap(post()[1], post()[1])
    history, created = post()
    assert overlap(created, history.comment())
    created = post()[1]
    # A text's number in the index is derived from its millisecond of creation, so these two compete for a number.
    assert overlap(created, saying(post()[1], created_at=created.data["created_at"]))
    assert len(index.entries()) == 6
    assert has_to_wait(lambda: index.indexing.apply_all([], []), index.indexing.store.start_over)
