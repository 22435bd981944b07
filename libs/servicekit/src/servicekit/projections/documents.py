"""Describes the documents of a projection (a read model in Valkey): how one is changed, and in which parts it is stored."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from servicekit.projections import entries, reads
from servicekit.projections.reads import Document


@dataclass
class Change:
    """The effect of an event: the aggregate's new document, or an empty one to delete it, and its places in sorted indexes.

    `places` maps the name of an index to the document's score there, or to None to remove it from that index.
    `drops_entries` deletes all of the document's entries, also those that were not loaded.
    """

    document: Document
    places: dict[str, float | None] = field(default_factory=dict)
    drops_entries: bool = False


# Computes a change from the stored document, or returns None to change nothing. It is called again if the transaction is retried.
Decide = Callable[[Document | None], Change | None]
# Builds the update that subscribers get from a document after an event, or returns None to publish nothing.
Tell = Callable[[Document], Document | None]


def replace_document(change: Callable[[Document], Change], before: Document | None, after: Document) -> Change:
    """Return `change(after)`, extended to leave the indexes that only `before` was in, such as a moved article's old board.

    `change` is that of the `DocumentProjection`. `before` is the stored document, or None if there is none.
    """
    former_indexes: Iterable[str] = ()
    # `change` may fail on a damaged document. Its index entries are then unknown, but it is replaced all the same.
    with suppress(LookupError, TypeError, ValueError, AttributeError):
        former_indexes = change(before).places if before else ()
    new_change = change(after)
    return Change(new_change.document, {**dict.fromkeys(former_indexes), **new_change.places}, new_change.drops_entries)


@dataclass(frozen=True)
class DocumentFormat:
    """How this release stores documents. `ProjectionStore` explains the fields."""

    shape: int
    apart: tuple[str, ...]
    has_entries: bool
    lazy_entries: bool

    def join(self, texts: Sequence[str | None]) -> Document | None:
        """Assemble a document from its own stored text, followed by those of its separately stored parts."""
        document, *apart = reads.parse(texts)
        return reads.complete(document, self.apart, apart)

    def without_entries(self, document: Document) -> Document:
        return {part: value for part, value in document.items() if part != entries.PART} if self.has_entries else document
