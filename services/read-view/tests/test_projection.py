"""The pure functions that merge events and service responses into an article's document. Only newer versions are applied.

A document is an article's stored state, and `summary` its item in a list. `projection.change(...).places` maps each sorted index
to the article's score in it, where None removes the article.

`joined` and `left` are the events of a new and a deleted account.
"""

import random
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from board_events.fields import OPTIONAL_POST_TEXTS, POST_ATTRIBUTES
from event_histories import BEGIN, History, deliveries, histories, joined, left
from fake_owners import article_state, comment_count
from hypothesis import given
from hypothesis import strategies as st
from read_view import consumers, projection
from read_view.documents import Document
from servicekit.envelope import Envelope, format_time
from servicekit.ids import IMPORT_MARK


def apply(document: Document | None, event: Envelope) -> Document:
    return consumers.group.handlers[event.type](document or {}, event)


def document(events: list[Envelope]) -> Document:
    """Apply the events in this order to an empty document, and return the result.

    It lacks the likers, which are known only if their events come in order (see `test_likers.py`).
    """
    found: Document | None = None
    for event in events:
        found = apply(found, event)
    assert found is not None
    return without_likers(found)


def without_likers(found: Document) -> Document:
    return {name: part for name, part in found.items() if name != "entries"}


def places(likes: int, active_ms: int) -> dict[str, int]:
    """Return the expected score in each index, given the likes and the milliseconds from creation to the last comment."""
    active = round(BEGIN.timestamp() * 1000) + active_ms
    lists = {"board:1": 0, "board:1:active": active, "board:1:liked": likes, "all": 0, "all:active": active, "all:liked": likes}
    return {**lists, "writer:5": 0}


def service_responses(history: History) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return what the article and comment services respond at this point of the history."""
    return article_state(history), comment_count(history)


@given(st.data())
def test_document_does_not_depend_on_the_order_between_topics_or_on_duplicates(data: st.DataObject) -> None:
    history = data.draw(histories())
    assert document(data.draw(deliveries(history))) == document(history.events)


@given(histories(), st.randoms(use_true_random=False))
@pytest.mark.ci
def test_document_does_not_depend_on_the_order_within_a_topic(history: History, rng: random.Random) -> None:
    shuffled = history.events * 2
    rng.shuffle(shuffled)
    assert document(shuffled) == document(history.events)


@pytest.mark.full
@given(st.data())
def test_service_responses_between_events_do_not_change_the_final_document(data: st.DataObject) -> None:
    """Each response is from some point of the article's history, and is merged at any moment before or after it."""
    steps = data.draw(st.lists(st.sampled_from(["update", "like", "comment"]), max_size=8))
    history = History("100")
    history.create()
    responses = [service_responses(history)]
    for step in steps:
        getattr(history, step)()
        responses.append(service_responses(history))
    if data.draw(st.booleans()):
        history.delete()
    found: Document | None = None
    for event in data.draw(deliveries(history)):
        if data.draw(st.booleans()):
            found = projection.take_responses(found, *data.draw(st.sampled_from(responses)))
        found = apply(found, event)
    assert without_likers(projection.take_responses(found, *data.draw(st.sampled_from(responses)))) == document(history.events)


@given(histories())
@pytest.mark.ci
def test_summary_has_the_latest_value_of_every_field(history: History) -> None:
    found = document(history.events)
    assert projection.is_deleted(found) == history.deleted
    if not history.deleted:
        assert projection.text(found) == "본문"
        released = {
            "id": "100",
            "board_id": history.board_id,
            "title": history.title,
            "excerpt": "본문",
            "picture": None,
            "writer_id": "5",
            "writer_name": "민지",
            "created_at": format_time(history.created_at),
            "modified_at": [e.data["modified_at"] for e in history.article_events if "title" in e.data][-1],
            "version": history.version,
            "locked": history.locked,
            "pinned": history.pinned,
            "moderation_version": history.moderation_version,
            "has_poll": False,
            "edited_by_staff": False,
            "is_emptied": False,
            "like_count": history.like_count,
            "like_version": history.like_version,
            "comment_count": history.comment_count,
            "comment_version": history.comment_version,
            "last_comment_at": max((e.data["created_at"] for e in history.comment_events if "parent_id" in e.data), default=None),
        }
        assert released.items() <= projection.summary("100", found, {"account": {"version": 1, "name": "민지"}}).items()


def test_a_deletion_leaves_its_version_and_nothing_older_brings_the_article_back() -> None:
    history = History("100")
    history.create()
    history.update()
    stale = service_responses(history)
    history.delete()
    found = document(history.events)
    assert found["content"] == {"version": 3, "deleted": True, "board_id": "1"}
    for event in history.article_events[:2]:
        assert apply(found, event) == found
    after = projection.take_responses(found, *stale)
    assert after["content"] == found["content"]
    assert "text" not in after


def test_a_list_has_the_first_picture_of_the_present_text() -> None:
    history, picture = History("100"), f"/pictures/{'a' * 24}-8x6.jpg"
    history.create().data["content"] = f"{'word ' * 1000}\n![a hill]({picture})"
    assert projection.summary("100", document(history.events), None)["picture"] == picture
    history.update()
    assert projection.summary("100", document(history.events), None)["picture"] is None


def test_deleted_article_leaves_all_indexes() -> None:
    history = History("100")
    history.create()
    assert projection.change(document(history.events)).places == places(0, 0)
    history.like()
    history.comment(BEGIN + timedelta(hours=1))
    assert projection.change(document(history.events)).places == places(1, 3_600_000)
    history.delete()
    assert projection.change(document(history.events)).places == dict.fromkeys(places(0, 0))


def test_a_hidden_article_is_gone_until_it_is_shown_again() -> None:
    history = History("100")
    history.create()
    history.like()
    history.hide()
    found = document(history.events)
    assert projection.is_deleted(found)
    assert "text" not in found
    assert set(projection.change(found).places.values()) == {None}
    history.update()
    found = document(history.events)
    assert (projection.text(found), projection.summary("100", found, None)["like_count"]) == ("본문", 1)
    assert projection.change(found).places == places(1, 0)


def test_counts_may_come_before_their_article() -> None:
    history = History("100")
    history.create()
    history.comment()
    early: dict[str, Any] = document(history.comment_events)
    assert not projection.is_known(early)
    assert projection.change(early).places == {}
    assert projection.summary("100", apply(early, history.article_events[0]), None)["comment_count"] == 1


def test_live_update_has_the_articles_counts_and_flags() -> None:
    history = History("100")
    liked = history.like()
    assert projection.live_update(document([liked])) is None
    found = document([history.create(), liked, history.comment()])
    summary = projection.summary("100", found, None)
    assert projection.live_update(found) == {
        **projection.counts(found),  # With any added count. The released ones are required below.
        "is_deleted": False,
        "is_listed": True,
        **{name: summary[name] for name in ("writer_id", "locked", "pinned", "moderation_version")},
        **{
            name: summary[name]
            for name in ("board_id", "version", "like_count", "like_version", "comment_count", "comment_version")
        },
    }
    assert projection.live_update(document([*history.events, history.delete()]))["is_deleted"]


def test_the_name_of_a_deleted_account_is_forgotten_for_good() -> None:
    article, created = document([History("100").create()]), joined("5", "민지")
    assert projection.summary("100", article, document([created]))["writer_name"] == "민지"
    gone = document([created, left("5"), created])
    assert "민지" not in str(gone)
    assert projection.summary("100", article, gone)["writer_name"] is None


def test_changing_the_handled_event_types_requires_a_new_shape() -> None:
    """Events of a newly handled type were skipped so far, so the projection must be rebuilt. Raising SHAPE does that."""
    released_shape = 9 + len(OPTIONAL_POST_TEXTS) + len(POST_ATTRIBUTES)
    released_types = {
        "article.created",
        "article.deleted",
        "article.hidden",
        "article.liked",
        "article.likes-counted",
        "article.moderated",
        "article.unliked",
        "article.updated",
        "comment.counted",
        "comment.created",
        "comment.deleted",
        "comment.updated",
        "user.created",
        "user.deleted",
    }
    assert released_types <= consumers.group.handlers.keys()
    lowest_shape = released_shape if consumers.group.handlers.keys() == released_types else released_shape + 1
    assert lowest_shape <= projection.SHAPE, "raise SHAPE in services/read-view/src/read_view/projection.py"


@pytest.mark.parametrize("step", [1, -1])
def test_imported_article_moves_to_the_list_of_the_account_that_takes_it_over(step: int) -> None:
    history = History(str(IMPORT_MARK))
    created = history.create(BEGIN)
    events = [replace(created, data=created.data | {"writer_id": str(IMPORT_MARK)}), history.update()]
    assert [name for name in projection.change(document(events[::step])).places if "writer" in name] == ["writer:5"]


@pytest.mark.parametrize("step", [1, -1])
def test_imported_article_leaves_the_list_of_an_account_when_a_repair_corrects_its_author(step: int) -> None:
    history = History(str(IMPORT_MARK))
    created, taken_over, repaired = history.create(BEGIN), history.update(), history.update()
    events = [created, taken_over, replace(repaired, data=repaired.data | {"writer_id": str(IMPORT_MARK)})]
    assert [name for name in projection.change(document(events[::step])).places if "writer" in name] == [f"writer:{IMPORT_MARK}"]
