"""`events.envelope` and the other aliases, as a program without Django settings uses them."""

from importlib.resources import files

import pytest
import servicekit.envelope
from events import envelope, topics
from events.catalog import CATALOG


def test_an_event_is_read_and_written_by_the_alias() -> None:
    event = envelope.decode(files("events").joinpath("samples/article.created.v1.json").read_bytes())
    assert type(event) is servicekit.envelope.Envelope
    assert envelope.decode(envelope.encode(event)) == event
    with pytest.raises(envelope.UnknownType):
        envelope.decode(b'{"type": "order.placed"}')


def test_the_catalog_lists_the_versions_of_a_type() -> None:
    assert list(CATALOG["article.created"]) == [1]


def test_the_topics_name_their_dead_letter_topics() -> None:
    assert topics.dead_letter_topic(topics.ARTICLE_TOPIC, "search") == "article-topic.search.dlt"
