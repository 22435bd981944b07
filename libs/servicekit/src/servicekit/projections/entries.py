"""Stores a document's part `entries` as a Valkey hash, so that an event costs the same however many entries there are.

Handlers see the part as a mapping of JSON values, which has only the entries that were asked for. Every change also writes the
document's own key, so a transaction that watches that key notices changed entries too.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping, Sequence
from typing import Any

from redis import Redis

from servicekit.projections.reads import Document, parse_entries
from servicekit.projections.transaction import BufferedTransaction

PART = "entries"
# Names the entries that one event needs, given the document with those that are loaded so far.
Needs = Callable[[Document], Iterable[str]]
ROUNDS_MAX = 5  # An entry can lead to another one, which takes a further round trip.
_ENTRY_JSON = json.JSONEncoder(separators=(",", ":"), sort_keys=True)  # With options, `json.dumps` builds one for each call.


class EntryNotLoaded(RuntimeError):
    """A handler has used an entry that `entry_keys` did not name. It is no KeyError, which would mean that there is none."""


class CheckedEntries(MutableMapping[str, Any]):
    """The entries that a handler gets. Any use of a key that was not loaded raises EntryNotLoaded."""

    def __init__(self, entries: Mapping[str, Any], loaded_keys: set[str]) -> None:
        self.found, self._loaded_keys = dict(entries), loaded_keys

    def _checked(self, key: str) -> str:
        if key not in self._loaded_keys:
            raise EntryNotLoaded(f"the entry {key!r} was not loaded; name it in the projection's `entry_keys`")
        return key

    def __getitem__(self, key: str) -> Any:
        return self.found[self._checked(key)]

    def __setitem__(self, key: str, entry: Any) -> None:
        self.found[self._checked(key)] = entry

    def __delitem__(self, key: str) -> None:
        del self.found[self._checked(key)]

    def __iter__(self) -> Iterator[str]:
        raise EntryNotLoaded("only some entries are loaded, so they cannot be listed; use `copy()` to get a copy to change")

    def __len__(self) -> int:
        raise EntryNotLoaded("only some entries are loaded, so they cannot be counted; keep their number in the document")

    def get(self, key: str, default: Any = None) -> Any:  # The inherited method is slow for a missing entry.
        return self.found.get(self._checked(key), default)

    def copy(self) -> "CheckedEntries":
        return CheckedEntries(self.found, self._loaded_keys)


class _EmptyDocument(dict[str, Any]):  # noqa: PLW1641 - a dict has no hash
    """An empty document with its `CheckedEntries`. It is false and equals `{}`, so a handler can tell a subject's first event."""

    def __bool__(self) -> bool:
        return False

    def __eq__(self, other: object) -> bool:
        return isinstance(other, dict) and not other

    def __ne__(self, other: object) -> bool:
        return not self == other


def with_checks(document: Document, loaded_keys: Iterable[str]) -> Document:
    """Return a copy of the document whose entries are `CheckedEntries`."""
    checked = {**document, PART: CheckedEntries(document.get(PART, {}), set(loaded_keys))}
    return checked if document else _EmptyDocument(checked)


def without_checks(document: Document) -> Document:
    """Return a copy of the document whose entries are a plain dict, which is left out if it is empty."""
    result = dict(document)
    entries = result.pop(PART, None)
    if found := entries.found if isinstance(entries, CheckedEntries) else entries:
        result[PART] = found
    return result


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
