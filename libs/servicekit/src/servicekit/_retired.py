"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from django.http import QueryDict

if TYPE_CHECKING:
    from confluent_kafka import Message

    from servicekit.consuming.batches import Batch

TRIES_MAX = 3  # How often a consumer with the default retry policy tries an event.


def page_size(query: QueryDict) -> int:
    """Return the parameter `page_size` or its default. Raises ValidationError if it is invalid."""
    from servicekit.rest.pagination import PageQuery  # noqa: PLC0415 - a consumer may lack the REST framework

    return int(PageQuery().run_validation(query.dict())["page_size"])


def encode_cursor(position: str) -> str:
    """Return the cursor for a position, which is the position itself."""
    return position


def decode_cursor(query: QueryDict) -> str | None:
    """Return the position in the parameter `cursor`, or None for the first page."""
    return query.get("cursor") or None


def apply_batch(projection: Any, messages: Sequence["Message"], positions: Mapping[tuple[str, int], int]) -> "Batch":
    """Apply the leading records together, and return them. The batch is empty if batches are unsupported, or if it failed."""
    from servicekit.consuming import applying, batches, records  # noqa: PLC0415 - they import Kafka's client
    from servicekit.consuming.positions import Step  # noqa: PLC0415
    from servicekit.envelope import BadEvent, NewerVersion  # noqa: PLC0415

    if len(messages) < 2 or messages[0].error() is not None or not isinstance(projection, batches.TakesBatches):
        return batches.Batch()
    if messages[0].offset() != positions.get(records.partition_of(messages[0])):
        return batches.Batch()
    target: Any = projection
    try:
        batch = batches.leading_batch(messages, positions, records.decoder_of(target), lambda _, at, offset: offset == at)
    except (BadEvent, NewerVersion):
        return batches.Batch()
    steps = [Step(*partition, positions[partition], after) for partition, after in batch.positions.items()]
    try:
        projection.apply_all(steps, batch.envelopes)
    except applying.STORE_ERRORS:
        raise
    except Exception as error:  # noqa: BLE001 - the caller takes the records one by one
        applying.log_failed_batch(batch, error)
        return batches.Batch(failed_count=len(batch))
    return batch
