"""A projection as a table: for each event type, a function that updates the subject's document.

The handled types determine the topics that a service reads. This module does not import Kafka, so that processes that only read
a projection need no client.
"""

from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass, replace

from django.conf import settings
from django.utils.module_loading import import_string

from servicekit.consuming.positions import Partition, Step
from servicekit.consuming.store import Change, Document, ProjectionStore, Tell, connect, replace_document
from servicekit.envelope import KINDS, Envelope

# Returns the document after an event, from the previous one; the first is empty.
Handler = Callable[[Document, Envelope], Document]


@dataclass(frozen=True)
class DocumentProjection:
    """The projection of one service.

    `shape`: a number that grows with every change of what is in the documents or the indexes, and with every new handler, because
    events of its type have been skipped so far; the worker then rebuilds the projection. `change` gives a document its places
    in the indexes. `apart`, `tell`: see `ProjectionStore`.
    """

    shape: int
    handlers: Mapping[str, Handler]
    change: Callable[[Document], Change]
    apart: tuple[str, ...] = ()
    tell: Tell | None = None

    @property
    def topics(self) -> list[str]:
        return sorted({KINDS[event_type].topic for event_type in self.handlers})

    @property
    def partitions(self) -> list[Partition]:
        return sorted({(KINDS[one].topic, number) for one in self.handlers for number in range(KINDS[one].partitions)})

    def into(self, store: ProjectionStore) -> "Projecting":
        return Projecting(self, store)


class Projecting:
    """A projection that is being written to a store: see `servicekit.consuming.runner.Projection`."""

    def __init__(self, projection: DocumentProjection, store: ProjectionStore) -> None:
        self.store = store
        self.types: Container[str] = projection.handlers.keys()
        self.topics = projection.topics
        self._projection = projection

    def apply(self, step: Step, envelope: Envelope) -> None:
        handler = self._projection.handlers[envelope.type]

        def decide(document: Document | None) -> Change | None:
            after = handler(document or {}, envelope)
            return None if after == document else replace_document(self._projection.change, document, after)

        if envelope.republished is not None:
            step = replace(step, is_restated=True)
        self.store.apply(step, KINDS[envelope.type].subject, envelope.subject, decide, int(envelope.time.timestamp() * 1000))


def configured_projection() -> DocumentProjection:
    """The projection from the function that the setting PROJECTION names."""
    made: DocumentProjection = import_string(settings.PROJECTION)()
    return made


def live_projection() -> Projecting:
    """The projection of this service, as it is written to its live store."""
    return configured_projection().into(live_store())


def live_store() -> ProjectionStore:
    """The live projection of this service."""
    projection = configured_projection()
    return ProjectionStore(
        connect(settings.VALKEY_URL), settings.SERVICE, projection.shape, projection.apart, tell=projection.tell
    )
