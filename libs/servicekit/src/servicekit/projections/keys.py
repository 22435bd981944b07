"""Names the Valkey keys of a projection (a read model). Stored data depends on these names, so they must not change.

Most keys belong to a generation, which is one copy of the projection, and begin with `NAME:GENERATION`. No other name may
begin so, and this module alone says what follows. The script in `reads` builds the same names in Lua.
"""

from dataclasses import dataclass
from typing import NamedTuple

from servicekit.consuming.positions import Partition
from servicekit.projections.generations import LABEL, Generation
from servicekit.runtime import valkey_names


@dataclass(frozen=True)
class ProjectionKeys:
    """The keys that belong to no generation. `apart` names the parts of a document that have keys of their own."""

    name: str
    apart: tuple[str, ...]

    def of(self, generation: Generation) -> "GenerationKeys":
        return GenerationKeys(self, generation)

    @property
    def pointer(self) -> str:
        """The label of the live generation."""
        return valkey_names.PROJECTION_POINTER.format(projection=self.name)

    @property
    def oldest_pointer(self) -> str:
        """The number of the live generation, as releases without shapes stored it."""
        return valkey_names.PROJECTION_OLDEST_POINTER.format(projection=self.name)

    @property
    def rebuild_lock(self) -> str:
        return valkey_names.PROJECTION_REBUILD_LOCK.format(projection=self.name)

    @property
    def full(self) -> str:
        """A flag that says that Valkey is full."""
        return valkey_names.PROJECTION_FULL.format(projection=self.name)

    @property
    def news(self) -> str:
        """The Pub/Sub channel of the updates for live pages."""
        return valkey_names.PROJECTION_CHANNEL.format(projection=self.name)

    @property
    def pattern(self) -> str:
        """Matches all keys of the projection, including those of its generations."""
        return f"{self.name}:*"

    def note(self, name: str) -> str:
        return valkey_names.PROJECTION_NOTE.format(projection=self.name, note=name)

    def label_in(self, key: str) -> str | None:
        """Return the label of the generation that a key belongs to, or None if it belongs to none."""
        label = key.removeprefix(f"{self.name}:").partition(":")[0]
        return label if LABEL.fullmatch(label) else None


class DocumentKeys(NamedTuple):
    """The keys of one document."""

    parts: list[str]  # The document's own key, followed by those of its separately stored parts.
    entries: str  # A hash (see the module `entries`).
    address: str  # Where in Kafka the document's last event is.


class GenerationKeys:
    """The keys of one generation. A `kind` is a type of documents, such as "article"."""

    def __init__(self, projection: ProjectionKeys, generation: Generation) -> None:
        self._generation = generation
        self._parts = ("document", *projection.apart)
        self._prefix = valkey_names.PROJECTION_GENERATION.format(projection=projection.name, generation=generation)
        self.pattern = f"{self._prefix}:*"
        self.last_event_ms = f"{self._prefix}:last-event-ms"
        self.ends = f"{self._prefix}:ends"  # A hash that says when the consumer was last at the end of each partition.
        self.rewound = f"{self._prefix}:rewound"  # The id of a doubt: a log went back, so a rebuild is due.

    def document(self, kind: str, aggregate_id: str) -> DocumentKeys:
        def key(part: str) -> str:
            return f"{self._prefix}:{self._generation.key(part, kind, aggregate_id)}"

        return DocumentKeys([key(part) for part in self._parts], entries=key("entries"), address=key("event"))

    def part_prefix(self, part: str, kind: str) -> str:
        """Return what precedes the id in the keys of one part, or of the documents themselves if `part` is "document"."""
        return f"{self._prefix}:{part}:{kind}:"

    def part_pattern(self, part: str, kind: str) -> str:
        return f"{self.part_prefix(part, kind)}*"

    def position(self, partition: Partition) -> str:
        topic, number = partition
        return f"{self._prefix}:position:{topic}:{number}"

    def last_record(self, partition: Partition) -> str:
        topic, number = partition
        return f"{self._prefix}:last-record:{topic}:{number}"

    def index(self, name: str) -> str:
        """Return the key of a sorted set of ids. `index_member` gives an id's form in it."""
        return f"{self._prefix}:index:{name}"

    def cutoff(self, kind: str) -> str:
        """Return the key that says how far the documents of this kind have been evicted."""
        return f"{self._prefix}:cutoff:{kind}"

    def stale(self, kind: str) -> str:
        """Return the key of the sorted set of ids that have missed an event while they were evicted."""
        return f"{self._prefix}:stale:{kind}"


def index_member(aggregate_id: str) -> str:
    """Pad an id with zeros. Valkey orders members of equal score as strings, and this makes that their numeric order."""
    return f"{int(aggregate_id):019d}"
