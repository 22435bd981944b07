"""Holds the number of HTTP requests between the services for each operation, as their own metrics count them (ADR 0145)."""

import re
from collections import Counter

import requests
from board_cli.services import SERVICES

SAMPLE = re.compile(r'(?m)^board_http_requests_total\{.*route="/v1/(.*?)".*\} ([\d.]+)$')
TRIES = 4
# These are read by the clock: the reading policy by each process, and the decisions by web while any test's report is open.
POLLED_ROUTES = ("reading", "decisions")


def served(board) -> Counter:
    counts = Counter()
    for name in SERVICES:
        text = requests.get(
            f"http://127.0.0.1:{board.layout.port_numbers.service_metrics_ports()[name]}/metrics", timeout=30
        ).text
        for route, count in SAMPLE.findall(text):
            if route not in POLLED_ROUTES:
                counts[name] += int(float(count))
    return counts


def requests_of(board, operation) -> dict[str, int]:
    """Return the requests to each service's API. The least of several tries leaves out those of periodic jobs."""
    least = None
    for number in range(TRIES):
        before = served(board)
        operation(number)
        least = served(board) - before if least is None else least & (served(board) - before)
    return dict(least)


def test_requests_of_each_operation(own_board) -> None:
    board = own_board
    ids = [board.post()["id"] for _ in range(TRIES)]
    assert requests_of(board, lambda number: board.post()) == {"article": 1}
    assert requests_of(board, lambda number: board.like(ids[number], 1)) == {"article": 1}
    assert requests_of(board, lambda number: board.comment(ids[number])) == {"comment": 1, "article": 1}
    # The one request to the article service is the comment service's access check.
    assert requests_of(board, lambda number: board.page(f"/a/{ids[number]}")) == {"read-view": 1, "comment": 1, "article": 1}
