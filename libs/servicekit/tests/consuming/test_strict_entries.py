"""A handler that uses an entry which was not loaded gets an error, so that the entry cannot look missing."""

import pytest
from board_events import article
from event_histories import History
from redis import Redis
from servicekit.consuming import ConsumerGroup, Step
from servicekit.projections import Change, DocumentProjection, ProjectionStore

STORED = {"title": "t", "entries": {"stored": 1}}


def after(handler, document=STORED):
    """Return what an event makes of the document, or None if it changes nothing. `stored` and `missing` are loaded."""
    handlers = {article.CREATED: handler}
    keys = ["stored", "missing"]
    projection = DocumentProjection(1, handlers, Change, entry_keys=lambda *_: keys, group=ConsumerGroup("test", []))
    unconnected = ProjectionStore(Redis(port=1), "test", 1)
    change = projection.into(unconnected)._effect(Step("article-topic", 0, 0, 1), History("100").create()).decide(document)
    return change and change.document


@pytest.mark.parametrize(
    "use",
    [
        lambda entries: entries["other"],
        lambda entries: entries.get("other"),
        lambda entries: "other" in entries,
        lambda entries: entries.copy().pop("other", None),
        lambda entries: entries.copy().update(other=1),
        lambda entries: {**entries},
        len,
    ],
)
@pytest.mark.parametrize("document", [STORED, None])
def test_using_an_entry_that_was_not_loaded_is_an_error(use, document) -> None:
    with pytest.raises(RuntimeError, match="loaded"):
        after(lambda document, event: use(document["entries"]), document)


def test_loaded_entries_are_read_and_changed_in_a_copy() -> None:
    def move(document, event):
        entries = document["entries"].copy()
        assert "missing" not in entries
        entries["missing"] = entries.pop("stored")
        return {**document, "entries": entries}

    assert after(move) == {"title": "t", "entries": {"missing": 1}}


@pytest.mark.parametrize("document", [STORED, {"title": "t"}])
def test_the_checks_leave_no_trace_in_the_document(document) -> None:
    assert after(lambda document, event: document, document) is None


def test_the_checks_cannot_be_switched_off() -> None:
    with pytest.raises(TypeError, match="unexpected keyword argument 'strict_entries'"):
        DocumentProjection(1, {}, Change, group=ConsumerGroup("test", []), strict_entries=False)
