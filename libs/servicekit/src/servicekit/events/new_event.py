"""What a publisher says about an event. It needs no model, so a module that declares events can be imported at any time."""

import uuid
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any


@dataclass(frozen=True)
class NewEvent:
    """An event to publish. `publish` adds the rest of the envelope, such as the id, the time and the correlation id.

    - `type` names what has happened, such as `"order.placed"`.
    - `subject` is the id of the thing that the event is about. It is the record's key, and so chooses the partition.
    - `data` is the payload, a JSON object: a `dict`, which may be a `TypedDict`. With `bare`, it may also be `bytes`.
      For a declared type it may be an instance of the declared class.
    - `topic` is required, unless the type is declared by an `EventType`.
    - `source` names the publisher. It defaults to the service's name.
    - `aggregate` is the name of the changed object and its new version, which lets consumers recognize an outdated event.
    - `dataversion` is the version of the schema of `data`.
    - `headers` are added to the record. Each value is `bytes`, or a `str` that is sent in UTF-8.
    - `bare` makes `data` alone the record's value. The rest of the envelope goes into headers such as `ce_id` and `ce_type`.
    - `tombstone` sends those headers with a null value, which deletes the subject from a compacted topic. `data` must be None.
      The board's own types can be neither bare nor a tombstone.
    """

    type: str
    subject: str | int | uuid.UUID
    data: Any
    topic: str | None = None
    source: str | None = None
    aggregate: tuple[str, int] | None = None
    dataversion: int = 1
    _: KW_ONLY
    headers: Mapping[str, str | bytes] | None = None
    bare: bool = False
    tombstone: bool = False
