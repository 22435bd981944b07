"""Starts metrics and tracing in a server, worker or jobs process, as its environment asks.

The management commands start them, not `AppConfig.ready`, because the apps may be loaded before a fork, which threads do not
survive. If metrics or tracing cannot start, the process logs an error and does its work without them.
"""

import logging
import os
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from multiprocessing.connection import Connection

from django.db import connections

from servicekit.config.project import service_name
from servicekit.runtime import environment
from servicekit.runtime.health import Problems
from servicekit.telemetry import children, metrics, tracing
from servicekit.telemetry.metrics import Sample, Source
from servicekit.worker import hooks

log = logging.getLogger(__name__)
# [IPV6]:PORT, or HOST:PORT with an optional host.
_ADDRESS = re.compile(r"(?:\[(?P<ipv6>[0-9A-Fa-f:.]+)\]|(?P<host>[A-Za-z0-9.-]*)):(?P<port>[0-9]{1,5})")


@contextmanager
def observed(process: str, address: str | None = None, **sources: Source) -> Iterator[None]:
    """Wrap the main loop of a "server", "worker" or "jobs" process, with metrics and tracing on.

    A source is a function that returns samples at each Prometheus scrape. AppConfigs list further ones in `metric_sources`.
    Metrics are served at the address in BOARD_METRICS. `manage.py all_in_one` nests blocks: the outer ones serve their sources at
    their own `address`, the innermost serves all other metrics, and the outermost owns the tracer.
    """
    _start_metrics(process, address, sources)
    is_outermost = tracing.tracer is None
    if is_outermost:
        _start_tracing(process)
    try:
        yield
    finally:
        if is_outermost and tracing.tracer is not None:
            tracing.tracer.close()


def observed_child(process: str, pipe: Connection) -> AbstractContextManager[None]:
    """Like `observed`, in a forked process whose parent fetches its metrics through the pipe."""
    if os.environ.get("BOARD_METRICS", "").strip() not in ("", "off"):
        with suppress(ImportError):  # The parent logs that.
            from servicekit.telemetry.registry import Registry  # noqa: PLC0415 - the library is optional

            # The apps' sources describe the whole service, so only the parent reads them.
            metrics.recorder = registry = Registry({"service": _service(), "process": process}, {"pools": _pools})
            children.answer_parent(pipe, registry.collect)
    return observed(process, "off")


def readiness(problems: Callable[[], Problems]) -> Source:
    return lambda: [Sample("board_ready", {}, 0 if problems() else 1)]


def _pools() -> Iterator[Sample]:
    for connection in connections.all():
        if (pool := getattr(connection, "pool", None)) is None:
            continue
        stats, labels = pool.get_stats(), {"database": connection.alias}
        # Django opens a pool at the first query. Until then the pool reports its minimum size, although none is in use.
        used_count = 0 if pool.closed else stats["pool_size"] - stats["pool_available"]
        yield Sample("board_db_pool_max_connections", labels, stats["pool_max"])
        yield Sample("board_db_pool_connections", labels | {"state": "idle"}, stats["pool_available"])
        yield Sample("board_db_pool_connections", labels | {"state": "used"}, used_count)
        yield Sample("board_db_pool_waiting", labels, stats.get("requests_waiting", 0))
        yield Sample("board_db_pool_wait_seconds_total", labels, stats.get("requests_wait_ms", 0) / 1000)
        yield Sample("board_db_pool_timeouts_total", labels, stats.get("requests_errors", 0))


def _start_metrics(process: str, own_address: str | None, sources: Mapping[str, Source]) -> None:
    address = os.environ.get("BOARD_METRICS", "").strip() if own_address is None else own_address
    if address in ("", "off"):
        return
    match = _ADDRESS.fullmatch(address)
    if match is None or not 0 < int(match["port"]) <= environment.PORT_MAX:
        environment.refuse("BOARD_METRICS", address, "off, or [HOST]:PORT such as 127.0.0.1:9100")
    app_sources = {name: hooks.resolve(source) for name, source in hooks.entries("metric_sources")}
    sources = {"pools": _pools, **app_sources, **sources}
    try:
        from servicekit.telemetry.registry import MetricsServer, Registry  # noqa: PLC0415 - the library is optional

        registry = Registry({"service": _service(), "process": process}, sources, with_process=own_address is None)
        MetricsServer(match["ipv6"] or match["host"], int(match["port"]), registry).start()
    except ImportError as error:
        log.error("metrics are off: %s; install prometheus-client", error)
    except OSError as error:
        log.error("metrics are off: cannot listen on BOARD_METRICS=%s: %s; free the port or choose another", address, error)
    else:
        metrics.recorder = registry


def _start_tracing(process: str) -> None:
    has_endpoint = os.environ.get("OTEL_EXPORTER_OTLP_ENDPOINT") or os.environ.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
    exporters = os.environ.get("OTEL_TRACES_EXPORTER", "").strip().lower() or ("otlp" if has_endpoint else "none")
    if exporters == "none" or os.environ.get("OTEL_SDK_DISABLED", "").strip().lower() == "true":
        return
    try:
        from servicekit.telemetry.tracer import Tracer  # noqa: PLC0415 - the libraries are optional, and large

        tracing.tracer = Tracer(_service(), process, [name.strip() for name in exporters.split(",")])
    except ImportError as error:
        log.error('tracing is off: %s; install the extra otel: pip install "./libs/servicekit[otel]"', error)
    except ValueError as error:
        log.error("tracing is off: %s", error)


def _service() -> str:
    """Return the name that operators know, such as `read-view` for the package `read_view`."""
    return service_name().removeprefix("board_").replace("_", "-")
