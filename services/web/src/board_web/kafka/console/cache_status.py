"""The figures that the console shows of web's response caches, summed over all processes."""

import asyncio
import secrets
import time
from contextlib import suppress
from dataclasses import dataclass
from queue import Empty, SimpleQueue

from django.conf import settings

from board_web.base import peers
from board_web.gateway.caching.statistics import Counts, statistics
from board_web.gateway.caching.store import store

WAIT_SECONDS = 0.5  # A process that answers later is left out.
_QUESTION, _ANSWER = "cache figures?", "cache figures"
_answers: dict[str, SimpleQueue[list[int]]] = {}  # By the id of each question that this process has open.


@dataclass(frozen=True)
class CacheStatus:
    """The hits and misses of the last minute, and what the cache holds. Requests bypass a cache that is not active."""

    counts: Counts
    is_on: bool
    is_active: bool
    entries: int
    size_bytes: int
    bytes_max: int


def current() -> CacheStatus:
    columns = zip(_own_figures(), *_figures_of_peers(), strict=True)
    hits, misses, entries, size_bytes, bytes_max = map(sum, columns)
    return CacheStatus(Counts(hits, misses), settings.RESPONSE_CACHE, store.is_active, entries, size_bytes, bytes_max)


def _own_figures() -> list[int]:
    counts = statistics.recent()
    return [counts.hits, counts.misses, len(store), store.size, store.bytes_max]


def _figures_of_peers() -> list[list[int]]:
    question_id = secrets.token_hex(8)
    answers = _answers[question_id] = SimpleQueue[list[int]]()
    figures: list[list[int]] = []
    try:
        peer_count = peers.send(_QUESTION, question_id) - 1
        deadline = time.monotonic() + WAIT_SECONDS
        with suppress(Empty):
            while len(figures) < peer_count:
                figures.append(answers.get(timeout=max(0.0, deadline - time.monotonic())))
    finally:
        del _answers[question_id]
    return figures


def _on_question(question_id: str) -> None:
    if question_id not in _answers:
        asyncio.get_running_loop().run_in_executor(None, peers.send, _ANSWER, question_id, _own_figures())


def _on_answer(question_id: str, figures: list[int]) -> None:
    if answers := _answers.get(question_id):
        answers.put(figures)


def follow() -> None:
    """Answer the other processes' questions, and take their answers."""
    peers.subscribe(_QUESTION, _on_question)
    peers.subscribe(_ANSWER, _on_answer)
