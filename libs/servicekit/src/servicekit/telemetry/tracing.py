"""Creates spans, and passes their context on as a W3C `traceparent`. While tracing is off, nothing here has an effect.

What users delete cannot be erased from a tracing backend. So spans have only names from the source code, ids and numbers: never a
URL's path or query, a header, a payload, or the message of an exception.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from opentelemetry.trace import Span

    from servicekit.telemetry.tracer import Attributes, Kind, Tracer

HEADER = "traceparent"
tracer: "Tracer | None" = None  # `servicekit.telemetry.process` sets this while tracing is on.


def traceparent() -> str | None:
    """Return the context of the current span, or None outside a trace."""
    return tracer.traceparent() if tracer is not None else None


def span(name: str, kind: "Kind", attributes: "Attributes", parent: str | None = None) -> "AbstractContextManager[Span | None]":
    """Run a block in a new span, which is a child of the traceparent `parent`, or else of the current span."""
    return tracer.use(tracer.start(name, kind, attributes, parent)) if tracer is not None else nullcontext()


@contextmanager
def client_span(method: str, url: str, headers: dict[str, str]) -> Iterator[None]:
    """Trace a request to another service, and add the context to its `headers`. Outside a trace this does nothing."""
    if traceparent() is None:
        yield
        return
    address = urlsplit(url)
    attributes: dict[str, str | int] = {"http.request.method": method, "server.address": address.hostname or ""}
    if address.port is not None:
        attributes["server.port"] = address.port
    with span(method, "CLIENT", attributes):
        headers[HEADER] = traceparent() or ""
        yield
