"""`events.envelope` and the other aliases, as a program without Django settings uses them."""

import subprocess
import sys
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


@pytest.mark.full
def test_another_projects_package_of_the_former_name_is_left_alone(tmp_path) -> None:
    (tmp_path / "events").mkdir()
    (tmp_path / "events/__init__.py").write_text("")
    (tmp_path / "events/catalog.py").write_text("OWNER = 'another project'")
    program = """import board_events.catalog, board_rules.mentions, events.catalog
print(board_events.catalog.schema("article.created", 1)["type"], events.catalog.OWNER)"""
    assert subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True) == "object another project\n"
