"""Serves the groups' Prometheus metrics on the console's own port. A board has them on its worker's port for metrics."""

from dataclasses import dataclass

from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_safe
from prometheus_client import Metric
from prometheus_client.exposition import choose_encoder
from tinykraft_cluster.monitor.metrics import group_metrics
from tinykraft_cluster.monitor.polls import Poll

from board_web.kafka.console import snapshots
from board_web.kafka.console.group_status import poll_of


@dataclass(frozen=True)
class _Collector:
    poll: Poll

    def collect(self) -> list[Metric]:
        return group_metrics(self.poll)


@require_safe
def show(request: HttpRequest) -> HttpResponse:
    poll = poll_of(snapshots.shown(HttpRequest()))  # An empty request selects the current snapshot.
    encode, content_type = choose_encoder(request.headers.get("Accept", ""))
    return HttpResponse(encode(_Collector(poll)), content_type=content_type)
