"""Declares a projection (a read model in Valkey): a JSON document per subject, such as an article, and a handler per event type.

`Projecting` wraps the handler of each event in an `Effect`, and `writing` runs those in a transaction.
This module does not import the Kafka client, so that processes that only read a projection need not load it.
"""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import final

from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from servicekit.consuming.groups import ConsumerGroup
from servicekit.consuming.positions import Partition, Step
from servicekit.correlation import correlated
from servicekit.envelope import KINDS, Envelope
from servicekit.projections import entries
from servicekit.projections.documents import Change, Tell, replace_document
from servicekit.projections.reads import Document
from servicekit.projections.store import ProjectionStore, connect
from servicekit.projections.writing import Effect

Handler = Callable[[Document, Envelope], Document]
"""Returns the document after an event, given the one before it. For a subject's first event it gets an empty document."""


@dataclass(frozen=True)
class DocumentProjection:
    """Describes how a service turns events into documents. Make it the attribute `projection` of the service's `AppConfig`.

    - `shape` is the version of the format. Increase it with every change to the documents or the indexes, and with every new
      handler, whose events have been skipped so far. The worker then rebuilds the projection.
    - `handlers` maps each event type to a function that takes the subject's document and the event, and returns the new document.
      It must not modify its argument, and may be called more than once for an event. The types must be described in
      `servicekit.envelope.KINDS`.
    - `group` gives the consumer its name and its topics.
    - `change` wraps a document in a `Change`, which adds its score in each sorted index that lists it.
    - `apart` names large fields that are stored under keys of their own. `tell` builds the update that live pages are sent.
    - `describe` returns what that update says about the event that caused it, in its field `event`.
    - `entry_keys` is for state that grows, such as a row for each comment. Keep that in the dict `document["entries"]`, beside
      at least one other part, and name here the keys that an event's handler reads or writes. Only those are loaded. The function
      is called again once they are, so one entry can lead to another. Like a handler, it may get an empty document.
      A handler always finds a mapping under `entries`, which raises an error for a key that was not named here. It cannot iterate
      over that mapping, and changes a `copy()` of it.
    - `lazy_entries` is for entries that only events need. A merge and the periodic comparison then load none of them.
    """

    shape: int
    handlers: Mapping[str, Handler]
    change: Callable[[Document], Change]
    apart: tuple[str, ...] = ()
    tell: Tell | None = None
    describe: Callable[[Envelope], Mapping[str, str]] | None = None
    entry_keys: Callable[[Document, Envelope], Iterable[str]] | None = None
    _: KW_ONLY
    group: ConsumerGroup
    lazy_entries: bool = False

    def __post_init__(self) -> None:
        if not isinstance(self.group, ConsumerGroup):
            raise TypeError(f"`group` must be a ConsumerGroup(name, topics), found {self.group!r}")

    @property
    def group_name(self) -> str:
        return self.group.name

    @property
    def topics(self) -> list[str]:
        return sorted(set(self.group.topics))

    @property
    def partitions(self) -> list[Partition]:
        topics = self.topics
        kinds = [kind for kind in KINDS.values() if kind.topic in topics]
        return sorted({(kind.topic, number) for kind in kinds for number in range(kind.partitions)})

    def into(self, store: ProjectionStore) -> "Projecting":
        """Bind this description to a store, and return what a consumer can apply events to."""
        return Projecting(self, store)


@final
class Projecting:
    """A `DocumentProjection` that is bound to a store. It implements `servicekit.consuming.Projection`."""

    def __init__(self, projection: DocumentProjection, store: ProjectionStore) -> None:
        # Comparing the functions finds an override in a subclass, in a wrapper and on the instance.
        if getattr(store.apply, "__func__", None) is not ProjectionStore.apply:
            raise TypeError(
                f"{type(store).__name__} must not override `apply`, because a DocumentProjection writes without calling it; "
                "move the code into the handlers, or implement servicekit.consuming.Projection"
            )
        self.store = store
        self.types: Container[str] = projection.handlers.keys()
        self.topics = projection.topics
        self._projection = projection

    def apply(self, step: Step, envelope: Envelope) -> None:
        """Apply one event, as a batch of one. `step` ends behind the event's record, and may begin with a gap."""
        self.store.writer.apply([step], [self._effect(step, envelope)])

    def apply_all(self, steps: Sequence[Step], envelopes: Sequence[Envelope]) -> None:
        """Apply events that were read from Kafka, in their order and in one transaction. Each partition has one of `steps`."""
        self.store.writer.apply(steps, [self._effect(_step_over(envelope), envelope) for envelope in envelopes])

    def _effect(self, step: Step, envelope: Envelope) -> Effect:
        """Describe what an event does. The writer calls `decide` with the stored document, inside its transaction."""
        handler, entry_keys = self._projection.handlers[envelope.type], self._projection.entry_keys

        def decide(document: Document | None) -> Change | None:
            with correlated(envelope.correlationid):
                if entry_keys is not None:
                    checked = entries.with_checks(document or {}, entry_keys(document or {}, envelope))
                    after = entries.without_checks(handler(checked, envelope))
                else:
                    after = handler(document or {}, envelope)
            return None if after == document else replace_document(self._projection.change, document, after)

        needs = None if entry_keys is None else lambda document: entry_keys(document, envelope)
        if envelope.republished is not None:  # The event only repeats the publisher's current state.
            step = replace(step, is_restated=True)
        if self._projection.describe is not None:
            step = replace(step, event=self._projection.describe(envelope))
        aggregate = (KINDS[envelope.type].subject, envelope.subject)
        return Effect(aggregate, decide, step, int(envelope.time.timestamp() * 1000), needs)


def _step_over(envelope: Envelope) -> Step:
    """Return the step from the event's record to the next one."""
    if envelope.topic is None or envelope.partition is None or envelope.offset is None:
        raise ValueError(f"the event {envelope.id} needs a topic, a partition and an offset to be applied in a batch")
    return Step(envelope.topic, envelope.partition, envelope.offset, envelope.offset + 1)


def find_projection() -> DocumentProjection | None:
    """Return the `projection` of an installed app, or None."""
    declared = (getattr(app, "projection", None) for app in apps.get_app_configs())
    return next((projection for projection in declared if isinstance(projection, DocumentProjection)), None)


def configured_projection() -> DocumentProjection:
    """Return the `projection` of the service's `AppConfig`. Raises ImproperlyConfigured if it has none."""
    projection = find_projection()
    if projection is None:
        raise ImproperlyConfigured("the service has no projection; set `projection` of its AppConfig to a DocumentProjection")
    return projection


def live_projection() -> Projecting:
    return configured_projection().into(live_store())


def live_store() -> ProjectionStore:
    """Return a store for the copy of this service's projection that readers use. Each call creates a new Valkey client."""
    projection = configured_projection()
    return ProjectionStore(
        connect(settings.VALKEY_URL),
        settings.SERVICE,
        projection.shape,
        projection.apart,
        tell=projection.tell,
        has_entries=projection.entry_keys is not None,
        lazy_entries=projection.lazy_entries,
    )
