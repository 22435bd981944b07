"""OpenTelemetry spans and Prometheus counters for events, as the outbox relay sends them to Kafka and consumers apply them.

An event gets spans only if it was published inside a trace, so that mass imports and republishing do not flood the collector.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING

from servicekit.envelope import BadEvent, Envelope, parse_object
from servicekit.telemetry import metrics, tracing

if TYPE_CHECKING:
    from opentelemetry.trace import Span


def _attributes(operation: str, topic: str | None) -> dict[str, str]:
    return {
        "messaging.system": "kafka",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
        "messaging.destination.name": topic or "",
    }


class SendSpan:
    """One try of the relay to send an event, until Kafka's answer. `headers` carry its context to the consumers."""

    def __init__(self, topic: str, value: bytes) -> None:
        self.headers: list[tuple[str, str]] = []
        self._span: Span | None = None
        # A traced event has a `traceparent` field in its JSON. Searching the bytes first saves parsing all other events.
        if tracing.tracer is None or tracing.HEADER.encode() not in value:
            return
        with suppress(BadEvent):
            if isinstance(parent := parse_object(value).get(tracing.HEADER), str):
                self._span = tracing.tracer.start(f"send {topic}", "PRODUCER", _attributes("send", topic), parent)
                self.headers = [(tracing.HEADER, tracing.tracer.traceparent(self._span) or parent)]

    def end(self, error_type: str | None) -> None:
        if self._span is not None and tracing.tracer is not None:
            if error_type is not None:
                tracing.tracer.fail(self._span, error_type)
            self._span.end()


def _start_processing(group: str, envelope: Envelope, start_ns: int | None = None) -> "Span | None":
    if tracing.tracer is None or envelope.traceparent is None:
        return None
    attributes = _attributes("process", envelope.topic) | {
        "messaging.consumer.group.name": group,
        "messaging.message.id": envelope.id,
        "cloudevents.event_type": envelope.type,
    }
    return tracing.tracer.start(f"process {envelope.topic}", "CONSUMER", attributes, envelope.traceparent, start_ns)


@contextmanager
def processing(group: str, envelope: Envelope) -> Iterator[None]:
    """Trace and count one try to apply an event."""
    span, outcome = _start_processing(group, envelope), "failed"
    try:
        with tracing.tracer.use(span) if span is not None and tracing.tracer is not None else nullcontext():
            yield
        outcome = "applied"
    finally:
        metrics.count("board_consumer_events_total", group, outcome)


def processed_batch(group: str, envelopes: Sequence[Envelope], start_ns: int) -> None:
    """Count events that were applied in one transaction, and give each one's trace a span as long as that transaction."""
    metrics.count("board_consumer_events_total", group, "applied", amount=len(envelopes))
    for envelope in envelopes:
        if (span := _start_processing(group, envelope, start_ns)) is not None:
            span.set_attribute("messaging.batch.message_count", len(envelopes))
            span.end()
