"""What a search finds after each kind of event, in any order.

`edit_comment` changes that to "고친 댓글", and `uncomment` deletes a comment. Other Korean words are arbitrary search terms.
Posts are by user 5, and comments by user 9.
"""

from dataclasses import replace

import pytest
from event_histories import BEGIN
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from search import consumers
from search.engines import run
from search.tables import TOPICS
from searching import Index, post, saying
from servicekit.consuming.positions import PositionMoved, Step


def test_an_edit_replaces_the_words(index: Index) -> None:
    article = index.write("사과")
    index.take(saying(article.comment(), content="포도"))
    assert (index.found("사과"), index.found("포도")) == ([article.article_id], ["1001"])
    index.take(article.update(title="수박"), saying(article.edit_comment(), comment_id="1001", content="참외"))
    assert [index.found(word) for word in ("사과", "포도", "수박", "참외")] == [[], [], [article.article_id], ["1001"]]
    assert index.ask("참외")["items"][0]["title"] == {"text": "수박", "marks": [], "struck": []}


def test_comments_are_moved_hidden_and_deleted_with_their_article(index: Index) -> None:
    article = index.write("댓글 모음")
    index.take(article.comment())
    both = [article.article_id, "1001"]
    index.take(article.move("2"))
    assert (index.found("댓글", board_id="1"), index.found("댓글", board_id="2")) == ([], both)
    index.take(article.hide())
    assert (index.found("댓글"), index.ask("댓글")["count"], index.entries()) == ([], 0, [])
    index.take(article.move("3"), article.update(title="댓글 모음"))
    assert index.found("댓글", board_id="3") == both
    index.take(article.delete(), article.comment())
    assert index.found("댓글") == []
    # The rows of deleted texts stay, but are empty.
    assert set(run("SELECT title, content, writer_id FROM live_entry")) == {(None, None, None)}


def test_hidden_comment_is_found_again_after_it_is_restored(index: Index) -> None:
    article = index.write()
    written = article.comment()
    index.take(written, saying(article.uncomment(), comment_id="1001"), written)
    assert index.found("댓글") == []
    index.take(saying(article.comment(), comment_id="1001"))
    assert index.found("댓글") == ["1001"]


def test_a_republished_event_changes_only_what_differs(index: Index) -> None:
    article = index.write()
    written = article.comment()
    index.take(written)
    before = index.entries()
    index.take(replace(saying(written, comment_version=7), republished=BEGIN))
    assert (index.entries(), index.found("댓글")) == (before, ["1001"])
    index.take(replace(saying(written, comment_version=8, content="바로잡음"), republished=BEGIN))
    assert (index.found("댓글"), index.found("바로잡음")) == ([], ["1001"])


@pytest.mark.full
@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.data(), st.sampled_from(["update", "hide", "delete"]))
def test_any_event_order_and_duplicates_give_the_same_results(index: Index, data: st.DataObject, last: str) -> None:
    article, created = post("처음")
    events = [created, article.hide(), article.move("2"), article.update(title="중간"), article.comment(), article.comment()]
    events += [saying(article.edit_comment(), comment_id="1001"), saying(article.uncomment(), comment_id="1002")]
    events.append(article.update(title="마지막") if last == "update" else getattr(article, last)())
    index.take(*data.draw(st.permutations(events + data.draw(st.lists(st.sampled_from(events), max_size=4)))))

    def found(word: str) -> list[tuple[str | None, str, str]]:
        hits = index.ask(word, sort="newest", page_size=100)["items"]
        return [(hit["comment_id"], hit["board_id"], hit["writer_id"]) for hit in hits if hit["article_id"] == article.article_id]

    # The hits for the last title ("마지막") and for both words of the edited comment. The earlier titles find nothing.
    shown = [[(None, "2", "5")], [("1001", "2", "9")], [("1001", "2", "9")]] if last == "update" else [[], [], []]
    assert [found(word) for word in ("처음", "중간", "마지막", "고친", "댓글")] == [[], [], *shown]


def test_an_article_and_comments_of_one_millisecond_and_one_id_are_all_found(index: Index, monkeypatch) -> None:
    """A text's number in the index is its creation time plus SEQUENCE_BITS bits. With one bit, these numbers must collide."""
    monkeypatch.setattr("search.entries.SEQUENCE_BITS", 1)
    article = index.write("댓글")
    index.take(
        *(saying(article.comment(article.created_at), comment_id=str(int(article.article_id) + more)) for more in range(4))
    )
    assert index.ask("댓글")["count"] == 5


def test_event_and_its_offset_are_committed_together(index: Index) -> None:
    _, event = post("사과")
    with pytest.raises(PositionMoved):
        index.indexing.apply(Step("article-topic", 0, 5, 6), event)
    with pytest.raises(KeyError):
        index.indexing.apply_all([Step("article-topic", 0, 0, 2)], [event, replace(event, data={})])
    assert (index.entries(), index.indexing.store.positions([("article-topic", 0)])) == ([], {("article-topic", 0): 0})
    # The replay of a dead letter neither checks nor changes the offset.
    index.indexing.apply(Step("article-topic", 0, 5, 6, is_repeated=True), event)
    assert (len(index.entries()), index.indexing.store.positions([("article-topic", 0)])) == (1, {("article-topic", 0): 0})


def test_comment_is_found_by_the_account_that_has_taken_it_over(index: Index) -> None:
    article = index.write("사과")
    created = article.comment()
    index.take(created, saying(created, writer_id="77", comment_version=2))
    assert (index.found("댓글", writer_id="77"), index.found("댓글", writer_id="9")) == (["1001"], [])


def test_the_index_stores_positions_for_the_groups_topics() -> None:
    assert consumers.group.topics == TOPICS, "TOPICS in tables.py must be the topics in consumers.py"
