"""Every text that `board_events.fields` declares for a post or a comment is found, until it is deleted.

A "text" is a field that the writer types, such as the title. `marked` returns the highlighted words.
"""

import pytest
from board_events.fields import COMMENT_TEXTS, POST_TEXTS
from search import consumers
from search.entries import Entry
from search.tables import TEXTS, TOPICS
from searching import Index, marked, post, saying


def test_an_entry_has_every_text() -> None:
    assert set(TEXTS) <= set(Entry._fields), "Entry in entries.py lacks a text"


@pytest.mark.ci
def test_every_text_is_found_and_marked_until_it_is_deleted(index: Index) -> None:
    of_post = {name: f"post{number}" for number, name in enumerate(POST_TEXTS)}
    of_comment = {name: f"comment{number}" for number, name in enumerate(COMMENT_TEXTS)}
    history, created = post(**of_post)
    index.take(created, saying(history.comment(), **of_comment))
    words = [*of_post.values(), *of_comment.values()]
    for word in words:
        (hit,) = index.ask(word)["items"]
        assert marked(hit["title"]) + marked(hit["excerpt"]) == [word]
    index.take(history.delete())
    assert [index.found(word) for word in words] == [[]] * len(words)


def test_the_index_has_a_position_in_every_topic_of_the_group() -> None:
    assert consumers.group.topics == TOPICS, "change TOPICS in services/search/src/search/tables.py, and raise SHAPE there"
