"""An article's place in `sort=active` follows its newest visible comment."""

from dataclasses import replace
from itertools import permutations

import pytest
from board_events import comment as comment_types
from event_histories import History
from read_view import consumers, projection


@pytest.mark.parametrize("has_older_comment", [False, True])
def test_deleting_spam_restores_the_old_place_in_any_order_of_events(has_older_comment: bool) -> None:
    history = History("100")
    before = consumers.written({}, history.create())
    if has_older_comment:
        before = consumers.comment_created(before, history.comment())
    old = projection.summary("100", before, None)
    spam = history.comment()
    spam = replace(spam, data={**spam.data, "last_comment_at": spam.data["created_at"]})
    thread = {name: old[name] for name in ("comment_count", "last_comment_at")} | {"comment_version": history.comment_version + 1}
    deletion = replace(spam, type=comment_types.DELETED, data=thread)

    old_score = projection.score(before, projection.ACTIVE)
    assert projection.score(consumers.comment_created(before, spam), projection.ACTIVE) > old_score
    for events in permutations([spam, spam, deletion]):
        document = before
        for event in events:
            document = consumers.group.handlers[event.type](document, event)
        assert projection.score(document, projection.ACTIVE) == old_score
