"""The metrics of a real board, and its traces as an OTLP collector receives them.

A service's "worker" is its background process, which consumes events or runs tasks.
"""

import json
import re
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from typing import Any

import log_guard
import pytest
import requests
import yaml
from board_cli.services import ROOT
from confluent_kafka import Producer
from local_http import LocalHTTPServer
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from prometheus_client.parser import text_string_to_metric_families
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(600),
]
# This word is in everything that the member types, and must appear in no trace and no metric.
PRIVATE = "zebrafinch"
GROUPS = ("read-view", "popular", "search", "notification")


class Export(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.server.bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


class Collector(LocalHTTPServer):
    """A fake OTLP collector that keeps the body of every export request."""

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Export)
        self.bodies: list[bytes] = []

    def paths(self) -> set[tuple[str, ...]]:
        """For each span, the services and names from the root of its trace down to it."""
        spans = {}  # (trace id, span id) -> (label, key of the parent)
        for body in list(self.bodies):
            for resource_spans in ExportTraceServiceRequest.FromString(body).resource_spans:
                service = next(
                    pair.value.string_value for pair in resource_spans.resource.attributes if pair.key == "service.name"
                )
                for span in resource_spans.scope_spans[0].spans:
                    spans[span.trace_id, span.span_id] = f"{service}: {span.name}", (span.trace_id, span.parent_span_id)

        def path(key: tuple[bytes, bytes]) -> tuple[str, ...]:
            return (*path(spans[key][1]), spans[key][0]) if key in spans else ()

        return set(map(path, spans))


@pytest.fixture(scope="module")
def collector() -> Iterator[Collector]:
    with Collector() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def observed(tmp_path_factory: pytest.TempPathFactory, collector: Collector) -> Iterator[EmbeddedBoard]:
    """A board on which a member has searched, written a post and asked for an export."""
    variables = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{collector.server_port}", "OTEL_BSP_SCHEDULE_DELAY": "200"}
    with embedded_board(tmp_path_factory.mktemp("board"), brokers=1, environment=variables) as board:
        with requests.Session() as browser:

            def send(path: str, **fields: str) -> None:
                url = board.urls["web"] + path
                token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', browser.get(url, timeout=TIMEOUT_SECONDS).text)[0]
                assert browser.post(url, {"csrfmiddlewaretoken": token, **fields}, timeout=TIMEOUT_SECONDS).history

            send("/signup", name=PRIVATE, password=f"outbox before broker, says the {PRIVATE}")
            for path in (f"/search?q={PRIVATE}", f"/u/{PRIVATE}", f"/{PRIVATE}"):
                browser.get(board.urls["web"] + path, timeout=TIMEOUT_SECONDS)
            send("/b/free/new", board="free", title=PRIVATE, content=PRIVATE)
            send("/settings/export")
        yield board


def scrape(board: EmbeddedBoard, process: str) -> str:
    return requests.get(
        f"http://127.0.0.1:{board.layout.port_numbers.service_metrics_ports()[process]}/metrics", timeout=TIMEOUT_SECONDS
    ).text


def total(board: EmbeddedBoard, process: str, name: str, **labels: str) -> float | None:
    """Return the sum of a process's samples of a metric with these labels, or None if there are none."""
    samples = [sample for family in text_string_to_metric_families(scrape(board, process)) for sample in family.samples]
    values = [sample.value for sample in samples if sample.name == name and labels.items() <= sample.labels.items()]
    return sum(values) if values else None


def test_one_trace_follows_a_post_to_every_consumer_without_its_text(observed: EmbeddedBoard, collector: Collector) -> None:
    sent = ("web: POST /b/<slug:slug>/new", "web: POST", "article: POST /v1/articles", "article: send article-topic")
    wanted = {(*sent, f"{group}: process article-topic") for group in GROUPS}
    wait_until(lambda: wanted <= collector.paths(), "the spans of all consumers")
    assert PRIVATE.encode() not in b"".join(collector.bodies)


def test_a_task_is_in_the_trace_of_its_request(observed: EmbeddedBoard, collector: Collector) -> None:
    wanted = ("web: POST /settings/export", "web: run board_web.tasks.export_data")
    wait_until(lambda: wanted in collector.paths(), "the task's span")


def is_cached_read_counted(board: EmbeddedBoard) -> bool:
    board.ask("web", "GET", "popular")
    return bool(total(board, "web", "board_cache_requests_total"))


def test_scrape_targets_serve_every_metric_that_dashboards_and_alerts_use(observed: EmbeddedBoard) -> None:
    wait_until(lambda: total(observed, "web worker", "board_tasks_total", outcome="success"), "the export")
    wait_until(lambda: total(observed, "search worker", "board_consumer_lag") == 0, "committed offsets")
    producer = Producer({"bootstrap.servers": observed.bootstrap_servers})
    producer.produce("article-topic", json.dumps({"specversion": "1.0", "id": "1", "source": "/test", "type": "article.unknown"}))
    assert producer.flush(TIMEOUT_SECONDS) == 0
    wait_until(lambda: total(observed, "popular worker", "board_skipped_events_total", type="article.unknown"), "a skipped event")
    wait_until(lambda: is_cached_read_counted(observed), "a read that the cache has counted")
    targets = yaml.safe_load(observed.must("metrics"))["scrape_configs"][0]["static_configs"][0]["targets"]
    assert len(targets) == len(observed.processes().keys() - {"broker", "valkey"})
    text = "".join(requests.get(f"http://{target}/metrics", timeout=TIMEOUT_SECONDS).text for target in targets)
    assert PRIVATE not in text
    # SQLite has no pool, so those metrics are declared without samples. servicekit's tests read them on PostgreSQL.
    served = {*re.findall(r"(?m)^\w+", text), *re.findall(r"# TYPE (board_db_pool_\w+)", text)}
    for name in ("deploy/monitoring/alerts.yml", "deploy/monitoring/grafana-dashboard.json", "docs/observability.md"):
        named = set(re.findall(r"\b(?:board|process)_\w+", (ROOT / name).read_text()))
        # A histogram is served under its name with "_bucket".
        assert named and not {metric for metric in named if not {metric, f"{metric}_bucket"} & served}
    assert total(observed, "web", "board_http_requests_total", method="POST", route="/b/<slug:slug>/new", status="303") == 1


def test_webs_worker_reports_the_status_of_each_group(observed: EmbeddedBoard) -> None:
    def caught_up(group: str) -> float | None:
        return total(observed, "web worker", "tinykraft_group_status_info", group=group, status="caught_up")

    wait_until(lambda: all(map(caught_up, GROUPS)), "groups that have caught up")
    assert total(observed, "web", "tinykraft_cluster_up") is None


def test_no_public_port_serves_metrics(observed: EmbeddedBoard) -> None:
    assert {requests.get(f"{url}/metrics", timeout=TIMEOUT_SECONDS).status_code for url in observed.urls.values()} == {404}


def test_the_outbox_ages_while_the_broker_is_stopped(observed: EmbeddedBoard) -> None:
    def unsent() -> float | None:
        return total(observed, "article", "board_outbox_unsent")

    with observed.stopped("broker"):
        observed.post()
        assert unsent() and total(observed, "article", "board_outbox_oldest_age_seconds")
    wait_until(lambda: unsent() == 0, "an empty outbox")


def test_lag_grows_while_a_consumer_is_stuck_and_a_dead_letter_is_counted(observed: EmbeddedBoard) -> None:
    log_guard.expect("*-worker", "dead letter from article-topic-")
    wait_until(lambda: total(observed, "popular worker", "board_consumer_lag") == 0, "no lag")
    assert total(observed, "search worker", "board_dead_letters_total") == 0
    producer = Producer({"bootstrap.servers": observed.bootstrap_servers})
    # The popular worker needs Valkey, so it is stuck. The search worker goes on, and dead-letters the invalid record.
    with observed.stopped("valkey"):
        producer.produce("article-topic", b"not an event")
        assert producer.flush(TIMEOUT_SECONDS) == 0
        wait_until(lambda: total(observed, "popular worker", "board_consumer_lag"), "lag")
    wait_until(lambda: total(observed, "search worker", "board_dead_letters_total"), "a dead letter")
