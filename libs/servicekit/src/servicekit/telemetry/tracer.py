"""Sets up the OpenTelemetry SDK, which reads the OTEL_* variables itself. No other module imports it at run time."""

import os
import socket
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Literal

from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter, SpanExporter
from opentelemetry.trace import Span, SpanKind, StatusCode, set_span_in_context, use_span
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

Kind = Literal["SERVER", "CLIENT", "PRODUCER", "CONSUMER"]
Attributes = Mapping[str, str | int]
FLUSH_SECONDS = 1.0  # How long a process that stops waits for its last spans to be exported.
_PROTOCOL = "http/protobuf"
_propagator = TraceContextTextMapPropagator()


def _exporter(name: str) -> SpanExporter:
    if name == "console":
        return ConsoleSpanExporter()
    if name not in ("otlp", "otlp_proto_http"):
        raise ValueError(f"OTEL_TRACES_EXPORTER may be otlp, console or none, found {name!r}")
    protocol = os.environ.get("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL") or os.environ.get("OTEL_EXPORTER_OTLP_PROTOCOL") or _PROTOCOL
    if protocol.strip() != _PROTOCOL:
        raise ValueError(f"OTEL_EXPORTER_OTLP_PROTOCOL must be {_PROTOCOL} (usually on port 4318), found {protocol!r}")
    return OTLPSpanExporter()


class Tracer:
    """Exports spans from a bounded queue in a background thread. Raises ValueError if a variable has an unsupported value."""

    def __init__(self, service: str, process: str, exporter_names: list[str]) -> None:
        exporters = [_exporter(name) for name in exporter_names]
        own = {"service.name": service, "host.name": socket.gethostname(), "board.service": service, "board.process": process}
        resource = Resource.create(own).merge(OTELResourceDetector().detect())
        # The provider is not the global one, which belongs to the project that uses this library.
        self._provider = TracerProvider(resource=resource, shutdown_on_exit=False)
        for exporter in exporters:
            self._provider.add_span_processor(BatchSpanProcessor(exporter))
        self._tracer = self._provider.get_tracer("servicekit")

    def start(self, name: str, kind: Kind, attributes: Attributes, parent: str | None, start_ns: int | None = None) -> Span:
        """Start a child of the traceparent `parent`, or else of the current span. An invalid parent starts a new trace."""
        context = _propagator.extract({"traceparent": parent}) if parent else None
        return self._tracer.start_span(name, context, SpanKind[kind], attributes, start_time=start_ns)

    @contextmanager
    def use(self, span: Span) -> Iterator[Span]:
        """Make the span the current one, and end it after the block."""
        # The SDK would record an exception's message, which may quote a member's text or a password.
        with use_span(span, end_on_exit=True, record_exception=False, set_status_on_exception=False):
            try:
                yield span
            except Exception as error:
                self.fail(span, type(error).__name__)
                raise

    def fail(self, span: Span, error_type: str) -> None:
        span.set_attribute("error.type", error_type)
        span.set_status(StatusCode.ERROR)

    def traceparent(self, span: Span | None = None) -> str | None:
        """Return the context of this span, or of the current one."""
        carrier: dict[str, str] = {}
        _propagator.inject(carrier, set_span_in_context(span) if span is not None else None)
        return carrier.get("traceparent")

    def close(self) -> None:
        """Export the remaining spans. The SDK would wait 30 s for a dead collector, so it runs in a daemon thread."""
        thread = threading.Thread(target=self._provider.shutdown, name="last spans", daemon=True)
        thread.start()
        thread.join(FLUSH_SECONDS)
