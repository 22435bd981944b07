"""Defines all metrics, and serves them on a port of their own. No other module of servicekit loads Prometheus's library."""

import logging
import os
import socket
import threading
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cache
from socketserver import TCPServer

from django.db import connections
from prometheus_client import CollectorRegistry, Counter, Histogram, Metric, MetricsHandler, ProcessCollector

from servicekit.runtime.outages import is_database_outage
from servicekit.telemetry import children
from servicekit.telemetry.metrics import Sample, Source

log = logging.getLogger(__name__)
CLIENT_TIMEOUT_SECONDS = 2.0
# The description and the labels of each metric.
COUNTERS = {
    "board_http_requests_total": ("Answered requests.", ("method", "route", "status")),
    "board_cache_requests_total": ("Cacheable responses that web had in its cache (hit), or had to get (miss).", ("result",)),
    "board_consumer_events_total": ("Events that were applied, and tries that failed.", ("group", "outcome")),
    "board_dead_letters_total": ("Records that were sent to a dead letter topic.", ("group",)),
    "board_skipped_events_total": ("Records whose type has no handler in the group.", ("group", "topic", "type")),
    "board_tasks_total": ("Finished runs of Celery tasks.", ("task", "outcome")),
}
# These also have the upper bounds of their buckets.
HISTOGRAMS = {
    "board_http_request_duration_seconds": ("Time in Django.", ("method", "route"), (0.005, 0.02, 0.05, 0.1, 0.25, 1, 2.5, 10)),
    "board_task_duration_seconds": ("Run time of Celery tasks.", ("task",), (0.1, 1, 10, 60, 600)),
}
# The metrics that sources read at each scrape. A name that ends in `_total` is a counter, and any other is a gauge.
SAMPLED = {
    "board_source_up": "Whether this source of metrics could be read.",
    "board_ready": "Whether a worker or jobs process is ready, as in /readyz.",
    "board_outbox_unsent": "Events and tasks that wait in the outbox.",
    "board_outbox_refused": "Those of them that Kafka or Celery refuses.",
    "board_outbox_oldest_age_seconds": "How long the oldest of them has waited, or 0.",
    "board_consumer_lag": "Records between the group's committed offset and the end of the partition.",
    "board_db_pool_max_connections": "The size limit of the pool.",
    "board_db_pool_connections": "Connections of the pool that are idle or used.",
    "board_db_pool_waiting": "Threads that wait for a connection.",
    "board_db_pool_wait_seconds_total": "Time spent waiting for a connection.",
    "board_db_pool_timeouts_total": "Waits that ended without a connection.",
}


class Registry(CollectorRegistry):
    """The metrics of one process. Every sample gets `labels`, so that dashboards work with any scrape configuration."""

    def __init__(self, labels: dict[str, str], sources: Mapping[str, Source], *, with_process: bool = True) -> None:
        super().__init__()
        self._labels, self._sources = labels, sources
        if with_process:  # Its memory, CPU time and open files.
            ProcessCollector(registry=self)
        self._counters = {name: Counter(name, text, names, registry=self) for name, (text, names) in COUNTERS.items()}
        self._histograms = {
            name: Histogram(name, text, names, buckets=buckets, registry=self)
            for name, (text, names, buckets) in HISTOGRAMS.items()
        }
        # Finding a series by its labels costs more than updating it. The library keeps every series anyway.
        self._counter_with = cache(lambda name, labels: self._counters[name].labels(*labels))
        self._histogram_with = cache(lambda name, labels: self._histograms[name].labels(*labels))

    def count(self, name: str, labels: tuple[str, ...], amount: int) -> None:
        self._counter_with(name, labels).inc(amount)

    def observe(self, name: str, labels: tuple[str, ...], seconds: float) -> None:
        self._histogram_with(name, labels).observe(seconds)

    def collect(self) -> Iterator[Metric]:
        sampled = {
            name: Metric(name.removesuffix("_total"), text, "counter" if name.endswith("_total") else "gauge")
            for name, text in SAMPLED.items()
        }
        for item in self._read_sources():
            if isinstance(item, Metric):
                sampled[item.name] = item
            else:
                sampled[item.name].add_sample(*item)
        of_children = [metric for child in children.known for metric in child.collect()]
        for metric in (*super().collect(), *sampled.values()):
            # The time of creation would be another series for each counter, and nothing uses it.
            samples = [sample for sample in metric.samples if not sample.name.endswith("_created")]
            metric.samples = [sample._replace(labels=self._labels | sample.labels) for sample in samples]
            children.add_to(metric, of_children)
            yield metric

    def _read_sources(self) -> list[Sample | Metric]:
        samples: list[Sample | Metric] = []
        for name, source in self._sources.items():
            try:
                samples += [*source(), Sample("board_source_up", {"source": name}, 1)]
            except Exception as error:
                is_outage = is_database_outage(error)
                level = logging.WARNING if is_outage else logging.ERROR
                log.log(level, "the metrics of the source %r are left out: %r", name, error, exc_info=not is_outage)
                samples.append(Sample("board_source_up", {"source": name}, 0))
        return samples


class _Handler(MetricsHandler):
    timeout = CLIENT_TIMEOUT_SECONDS

    def handle(self) -> None:
        with suppress(ConnectionError):  # A scraper may hang up at any moment, even before its request is read.
            super().handle()

    def do_GET(self) -> None:
        try:
            super().do_GET()
        finally:
            connections.close_all()


class MetricsServer(TCPServer):
    """Answers one scrape at a time, so that scrapes take at most one database connection. Raises OSError if it cannot listen."""

    allow_reuse_address = os.name != "nt"  # On Windows it would share a port that is in use.

    def __init__(self, host: str, port: int, registry: Registry) -> None:
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), _Handler.factory(registry))

    def start(self) -> None:
        """Serve until the process ends. Without a poll interval, the thread never wakes between scrapes."""
        threading.Thread(target=self.serve_forever, args=(None,), name="metrics", daemon=True).start()
