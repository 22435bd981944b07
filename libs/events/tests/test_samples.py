"""Every event type and version has a schema, and a sample that is unchanged by decoding and encoding it."""

import json
from importlib.resources import files

import pytest
from board_events import catalog
from servicekit.envelope import decode, encode

KNOWN = [(event_type, version) for event_type, kind in catalog.CATALOG.items() for version in kind.versions]


@pytest.mark.parametrize(("event_type", "version"), KNOWN)
def test_the_sample_survives_a_round_trip(event_type: str, version: int) -> None:
    text = files("board_events").joinpath(f"samples/{event_type}.v{version}.json").read_text(encoding="utf-8")
    event = decode(text.encode())
    # The sample of an older version is upcast, so it comes back as the sample of the newest one.
    newest = files("board_events").joinpath(f"samples/{event_type}.v{event.dataversion}.json").read_text(encoding="utf-8")
    assert json.loads(encode(event)) == json.loads(newest)


def test_every_sample_belongs_to_a_known_type() -> None:
    names = {f"{event_type}.v{version}.json" for event_type, version in KNOWN}
    assert {entry.name for entry in files("board_events").joinpath("samples").iterdir()} == names, (
        "each version of each event needs one file in libs/events/src/board_events/samples"
    )
