"""The former package name `events` and its modules still work, also in a program without Django settings.

The package is now called `board_events`, and its envelope (the JSON format of an event) has moved to `servicekit.envelope`.
"""

import subprocess
import sys
from importlib.resources import files

import pytest
import servicekit.envelope
from board_rules import excerpts, mentions
from events import envelope, topics
from events.catalog import CATALOG


def test_event_round_trips_through_the_former_envelope_module() -> None:
    event = envelope.decode(files("events").joinpath("samples/article.created.v1.json").read_bytes())
    assert type(event) is servicekit.envelope.Envelope
    assert envelope.decode(envelope.encode(event)) == event
    with pytest.raises(envelope.UnknownType):
        envelope.decode(b'{"type": "order.placed"}')


def test_former_catalog_lists_the_versions_of_a_type() -> None:
    assert list(CATALOG["article.created"]) == [1]


def test_former_topics_module_still_has_dead_letter_topic() -> None:
    assert topics.dead_letter_topic(topics.ARTICLE_TOPIC, "search") == "article-topic.search.dlt"


@pytest.mark.ci
def test_aliases_do_not_hijack_another_projects_events_package(tmp_path) -> None:
    (tmp_path / "events").mkdir()
    (tmp_path / "events/__init__.py").write_text("")
    (tmp_path / "events/catalog.py").write_text("OWNER = 'another project'")
    program = """import board_events.catalog, board_rules.mentions, events.catalog
print(board_events.catalog.schema("article.created", 1)["type"], events.catalog.OWNER)"""
    assert subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True) == "object another project\n"


def test_retired_names_of_the_rules_keep_their_meaning() -> None:
    assert excerpts.SEQUENCE_MAX == 16
    assert mentions.is_address(mentions.MENTION.search("민지@example.com"))
    assert not mentions.is_address(mentions.MENTION.search("@minji"))
