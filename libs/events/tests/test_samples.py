"""Every type and version has a schema and a golden sample that says the same after a round trip; schemas do not change."""

import hashlib
import json
from importlib.resources import files

import pytest
from board_events import catalog
from servicekit.envelope import decode, encode

KNOWN = [(event_type, version) for event_type, kind in catalog.CATALOG.items() for version in kind.versions]
# A digest that changes is a contract broken: make a new version of the data instead.
DIGESTS = {
    "article.created.v1": "b17278b4b6e63aea",
    "article.decided.v1": "6e4b6222f39c8c57",
    "article.deleted.v1": "1a1ff7c3b345d9a5",
    "article.hidden.v1": "bb0883fd7dcc29f1",
    "article.liked.v1": "d97b8daca17d7870",
    "article.likes-counted.v1": "4203936f90d89df5",
    "article.moderated.v1": "2fffd61ac99f4142",
    "article.unliked.v1": "eb0500970f6bfeaa",
    "article.updated.v1": "4d64f1df89446baf",
    "article.viewed.v1": "b6299b37765521e5",
    "comment.counted.v1": "5951987a384105ea",
    "comment.created.v1": "f741d4dc16d0460d",
    "comment.decided.v1": "8a097c1b7910ec56",
    "comment.deleted.v1": "bdc5d1a1f6686211",
    "comment.updated.v1": "94a4101a3e3f014e",
    "user.created.v1": "7fc6a60b3e119b8c",
    "user.decided.v1": "cadc463477ea41a0",
    "user.deleted.v1": "6d953831df5ba52b",
    "user.updated.v1": "09b66bdafe81a638",
}


@pytest.mark.parametrize(("event_type", "version"), KNOWN)
def test_the_sample_survives_a_round_trip(event_type: str, version: int) -> None:
    text = files("board_events").joinpath(f"samples/{event_type}.v{version}.json").read_text(encoding="utf-8")
    assert json.loads(encode(decode(text.encode()))) == json.loads(text)


@pytest.mark.parametrize(("event_type", "version"), KNOWN)
def test_the_schema_is_what_it_was(event_type: str, version: int) -> None:
    canonical = json.dumps(catalog.schema(event_type, version), sort_keys=True).encode()
    assert hashlib.sha256(canonical).hexdigest()[:16] == DIGESTS[f"{event_type}.v{version}"]


def test_every_schema_and_sample_belongs_to_a_known_type() -> None:
    names = {f"{event_type}.v{version}.json" for event_type, version in KNOWN}
    for folder in ("schemas", "samples"):
        assert {entry.name for entry in files("board_events").joinpath(folder).iterdir()} == names
