"""The command `serve`: polls the groups without end, and serves the latest poll at /metrics and /groups.

A request never waits for the cluster. During an outage the pages say so, and have no group.
"""

import asyncio
import json
import logging
import signal
import time
from contextlib import aclosing, closing, suppress
from http import HTTPStatus

from prometheus_client import CollectorRegistry, Metric, generate_latest

from tinykraft_cluster.monitor import notices
from tinykraft_cluster.monitor.errors import MonitorError
from tinykraft_cluster.monitor.http_server import Pages, Response
from tinykraft_cluster.monitor.json_output import poll_json
from tinykraft_cluster.monitor.metrics import group_metrics
from tinykraft_cluster.monitor.polling import Polls
from tinykraft_cluster.monitor.polls import Poll
from tinykraft_cluster.monitor.selection import GroupFilter
from tinykraft_cluster.monitor.text import printable

log = logging.getLogger(__name__)
# A poll ends after a few timeouts even if brokers hang. One that is older than this shows that the process was suspended.
POLL_AGE_MAX_SECONDS = 30
_METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class LatestPoll:
    """Keeps the latest poll, and makes the pages from it."""

    def __init__(self) -> None:
        self._poll = Poll([], is_complete=False, error="the first poll has not ended yet")
        self._polled_at = time.monotonic()

    def replace(self, poll: Poll) -> None:
        self._poll, self._polled_at = poll, time.monotonic()

    def collect(self) -> list[Metric]:
        """Return the metrics. This is the method by which prometheus_client reads a collector."""
        return group_metrics(self._current())

    def metrics_page(self) -> Response:
        registry = CollectorRegistry()
        registry.register(self)
        return Response(HTTPStatus.OK, _METRICS_CONTENT_TYPE, generate_latest(registry))

    def groups_page(self) -> Response:
        poll = self._current()
        status = HTTPStatus.SERVICE_UNAVAILABLE if poll.error else HTTPStatus.OK
        return Response(status, "application/json", json.dumps(poll_json(poll)).encode())

    def _current(self) -> Poll:
        if time.monotonic() - self._polled_at > POLL_AGE_MAX_SECONDS:
            return Poll([], is_complete=False, error=f"no poll has ended for {POLL_AGE_MAX_SECONDS} s")
        return self._poll


async def serve(polls: Polls, group_filter: GroupFilter, host: str, port: int) -> None:
    """Serve until the process gets SIGTERM. Raises MonitorError if the address cannot be used."""
    latest = LatestPoll()
    pages = Pages({"/metrics": latest.metrics_page, "/groups": latest.groups_page})
    try:
        server = await asyncio.start_server(pages.serve, host, port)
    except (OSError, UnicodeError) as error:
        raise MonitorError(f"cannot listen on {_address(host, port)}: {error}; choose another address with --listen") from error
    following = asyncio.create_task(_follow(polls, latest, group_filter))
    # Without a handler, the first process of a container ignores this signal. Windows lacks `loop.add_signal_handler`.
    loop = asyncio.get_running_loop()
    signal.signal(signal.SIGTERM, lambda number, frame: loop.call_soon_threadsafe(following.cancel))
    url = f"http://{_address(host, server.sockets[0].getsockname()[1])}"
    log.info("serving %s/metrics and %s/groups", url, url)
    with closing(server), suppress(asyncio.CancelledError):
        await following


async def _follow(polls: Polls, latest: LatestPoll, group_filter: GroupFilter) -> None:
    """Hand each poll to the pages, and log what has changed."""
    was_complete = False
    earlier_warnings: list[str] = []
    async with aclosing(polls):
        async for poll in polls:
            latest.replace(poll)
            if poll.is_complete and not was_complete:
                log.info("the cluster lists all its groups")
            warnings = notices.warnings_of(poll, group_filter)
            for warning in warnings:
                if warning not in earlier_warnings:
                    log.warning("%s", printable(warning))
            was_complete, earlier_warnings = poll.is_complete, warnings


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
