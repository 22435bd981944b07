"""Tests metrics and trace spans inside one process. tests/e2e/test_observability.py follows them across all services.

`tracing.tracer` and `metrics.recorder` are None while they are off. `process.observed(role)` turns them on from the environment.
A `Registry` takes named sources, functions that yield samples at each scrape. `events` makes the spans of consumed events.
"""

import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest
from django.db import connection, connections
from django.http import HttpResponse
from django.test import RequestFactory
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from prometheus_client.metrics_core import GaugeMetricFamily
from service_suite import Database
from servicekit.db.pooled import use_pools
from servicekit.envelope import Envelope, decode
from servicekit.outbox.publishing import NewEvent, now, outbox_row
from servicekit.telemetry import events, metrics, process, tracer, tracing
from servicekit.telemetry.middleware import TelemetryMiddleware
from servicekit.telemetry.registry import Registry


@pytest.fixture(autouse=True)
def _off(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith(("OTEL_", "BOARD_METRICS"))]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(tracing, "tracer", None)
    monkeypatch.setattr(metrics, "recorder", None)


@pytest.fixture
def spans(monkeypatch: pytest.MonkeyPatch) -> InMemorySpanExporter:
    exporter = InMemorySpanExporter()
    monkeypatch.setattr(tracer, "BatchSpanProcessor", lambda _: SimpleSpanProcessor(exporter))
    tracing.tracer = tracer.Tracer("shop", "worker", ["console"])
    return exporter


def published() -> Envelope:
    """Return a new event as a consumer would get it, with the trace context of the current span."""
    return decode(outbox_row(NewEvent("order.placed", 1, {}, "orders"), now()).value, {"order.placed"})


def test_each_event_of_a_batch_stays_in_its_own_trace(spans: InMemorySpanExporter) -> None:
    envelopes = [published()]  # This event is outside any trace, and gets no span.
    for _ in range(2):
        with tracing.span("request", "SERVER", {}):
            envelopes.append(published())
    events.processed_batch("group", envelopes, time.time_ns())
    first, second, *consumed = spans.get_finished_spans()
    assert [span.parent.span_id for span in consumed] == [first.context.span_id, second.context.span_id]


def test_a_span_has_the_class_of_an_exception_without_its_message(spans: InMemorySpanExporter) -> None:
    with pytest.raises(KeyError), tracing.span("request", "SERVER", {}), events.processing("group", published()):
        raise KeyError("secret")
    found = [(span.attributes["error.type"], "secret" in span.to_json()) for span in spans.get_finished_spans()]
    assert found == [("KeyError", False)] * 2


def test_request_data_never_reaches_a_metric_label_or_a_span(spans: InMemorySpanExporter) -> None:
    metrics.recorder = registry = Registry({}, {})
    middleware = TelemetryMiddleware(lambda _: HttpResponse(status=404))
    for word in ("SECRET1", "SECRET2"):
        middleware(RequestFactory().generic(word, f"/{word}?q={word}", headers={"traceparent": word}))
    assert (
        registry.get_sample_value("board_http_requests_total", {"method": "_OTHER", "route": "unmatched", "status": "404"}) == 2
    )
    assert ["SECRET" in span.to_json() for span in spans.get_finished_spans()] == [False, False]


def test_failing_metric_source_does_not_affect_the_others() -> None:
    def failing() -> Iterator[metrics.Sample]:
        yield metrics.Sample("board_outbox_unsent", {}, 1)
        raise OSError

    value = Registry({}, {"outbox": failing, "readiness": process.readiness(dict)}).get_sample_value
    assert (value("board_source_up", {"source": "outbox"}), value("board_outbox_unsent"), value("board_ready")) == (0, None, 1)


def test_source_may_return_whole_metrics_which_get_the_labels_of_the_process() -> None:
    registry = Registry({"service": "web"}, {"library": lambda: [GaugeMetricFamily("library_up", "Whether it is up.", 1)]})
    assert registry.get_sample_value("library_up", {"service": "web"}) == 1


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_the_pool_reports_its_use_and_its_timeouts(database: Database, settings: Any) -> None:
    settings.DATABASE_POOL_SIZE = 1
    use_pools()
    connection.pool.timeout = 60
    value, labels = Registry({}, {"pools": process._pools}).get_sample_value, {"database": "default"}
    try:
        assert value("board_db_pool_connections", labels | {"state": "used"}) == 0
        with connection.cursor():
            with pytest.raises(connection.Database.OperationalError):
                connection.pool.getconn(0.01)
            assert value("board_db_pool_connections", labels | {"state": "used"}) == 1
        assert value("board_db_pool_connections", labels | {"state": "idle"}) == 1
        assert value("board_db_pool_timeouts_total", labels) == value("board_db_pool_max_connections", labels) == 1
        assert value("board_db_pool_wait_seconds_total", labels) > 0
    finally:
        connections.close_all()
        connection.close_pool()


@pytest.mark.parametrize("address", ["9100", "127.0.0.1:70000", "http://127.0.0.1:9100"])
def test_a_malformed_address_is_refused(address: str, monkeypatch: pytest.MonkeyPatch, capsys: Any) -> None:
    monkeypatch.setenv("BOARD_METRICS", address)
    with pytest.raises(SystemExit), process.observed("worker"):
        pass
    assert "[HOST]:PORT" in capsys.readouterr().err


def test_a_taken_port_and_an_unsupported_protocol_stop_no_process(monkeypatch: pytest.MonkeyPatch, caplog: Any) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        monkeypatch.setenv("BOARD_METRICS", address)
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://{address}")
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")
        with process.observed("worker"):
            assert "metrics are off: cannot listen" in caplog.text and "must be http/protobuf" in caplog.text


def test_a_missing_extra_is_named(monkeypatch: pytest.MonkeyPatch, caplog: Any) -> None:
    """Without the optional OpenTelemetry packages, the log says what to install."""
    monkeypatch.setenv("OTEL_TRACES_EXPORTER", "console")
    monkeypatch.setitem(sys.modules, tracer.__name__, None)
    with process.observed("worker"):
        assert "servicekit[otel]" in caplog.text


def test_a_hanging_export_does_not_keep_a_process_from_ending(monkeypatch: pytest.MonkeyPatch) -> None:
    released, shut_down = threading.Event(), threading.Event()
    monkeypatch.setenv("OTEL_TRACES_EXPORTER", "console")
    monkeypatch.setattr(tracer, "FLUSH_SECONDS", 0.01)
    monkeypatch.setattr(tracer.ConsoleSpanExporter, "export", lambda *_: released.wait())
    monkeypatch.setattr(tracer.ConsoleSpanExporter, "shutdown", lambda _: shut_down.set())
    with process.observed("worker"), tracing.span("request", "SERVER", {}):
        pass
    assert not shut_down.is_set()
    released.set()
    assert shut_down.wait(60)


@pytest.mark.ci
def test_neither_library_is_imported_while_it_is_off() -> None:
    program = """
import sys
from servicekit.runtime.command_line import main
main("servicekit.settings")
from servicekit.telemetry import events, middleware, process, tracing
with process.observed("worker"), tracing.span("request", "SERVER", {}):
    assert not {"opentelemetry", "prometheus_client"} & sys.modules.keys()
"""
    subprocess.run([sys.executable, "-c", program, "version"], check=True)
