"""Stores a document's part `entries` as a Valkey hash, so that an event costs the same however many entries there are.

Handlers see the part as a dict of JSON values, which has only the entries that were asked for. Every change also writes the
document's own key, so a transaction that watches that key notices changed entries too.
"""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence

from redis import Redis

from servicekit.projections.reads import Document, parse_entries
from servicekit.projections.transaction import BufferedTransaction

PART = "entries"
# Names the entries that one event needs, given the document with those that are loaded so far.
Needs = Callable[[Document], Iterable[str]]
ROUNDS_MAX = 5  # An entry can lead to another one, which takes a further round trip.
_ENTRY_JSON = json.JSONEncoder(separators=(",", ":"), sort_keys=True)  # With options, `json.dumps` builds one for each call.


def load_needed(transaction: BufferedTransaction, documents: Mapping[str, Document], needs: Sequence[tuple[str, Needs]]) -> None:
    """Add the needed entries to the documents, in place. Both arguments identify a document by the key of its hash."""
    requested: set[tuple[str, str]] = set()
    for _ in range(ROUNDS_MAX):
        missing = {(key, name) for key, need in needs for name in need(documents[key])} - requested
        if not missing:
            return
        requested |= missing
        transaction.load_fields(missing)
        for key, name in missing:
            _add(documents[key], {name: transaction.hget(key, name)})
    raise ValueError(f"`entry_keys` still names new entries after {ROUNDS_MAX} calls for one event")


def load_all(client: Redis, documents: Mapping[str, Document | None]) -> None:
    """Add all their entries to the documents, in place. Each is identified by the key of its hash."""
    pipe = client.pipeline(transaction=False)
    for key in documents:
        pipe.hgetall(key)
    for document, texts in zip(documents.values(), pipe.execute(), strict=True):
        if document is not None:
            _add(document, texts)


def _add(document: Document, texts: Mapping[str, str | None]) -> None:
    """Parse stored entries into the document, in place."""
    if entries := parse_entries(texts.items()):
        document.setdefault(PART, {}).update(entries)


def write(transaction: BufferedTransaction, key: str, before: Document, after: Document) -> None:
    """Store the changed entries. Those that were not loaded stay."""
    old, new = before.get(PART, {}), after.get(PART, {})
    for name, entry in new.items():
        if entry != old.get(name):
            transaction.hset(key, name, _ENTRY_JSON.encode(entry))
    for name in old.keys() - new.keys():
        transaction.hset(key, name, None)
