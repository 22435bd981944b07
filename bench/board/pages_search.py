"""Part of `./board bench pages`: measures how a search's cost grows with the index, and how soon a new post is found.

The cost is that of the search service alone, which indexes generated posts from a broker. Their words follow Zipf's law, as those
of real texts do.
"""

import itertools
import os
import random
import secrets
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlencode

import requests
from board_cli.running.clients.api import Board
from board_cli.running.clients.groups import wait_for_groups
from board_cli.services import SERVICES
from board_events.topics import ARTICLE_TOPIC
from board_topics import create_topics
from confluent_kafka import Producer
from event_histories import BEGIN, History
from running_board import EmbeddedBoard
from service_suite import NOBODY, ServiceProcess, key_files
from servicekit.envelope import encode
from tinykraft.testing import BrokerThread
from waiting import wait_until

from bench.harness.usage import cpu_seconds
from bench.report.table import Figures

SIZES = (10_000, 100_000)
VOCABULARY, WORDS_IN_TITLE, WORDS_IN_TEXT = 50_000, 5, 60
BOARDS, WRITERS = 6, 200
RARE, RARE_POSTS = "희귀한낱말", 3
REQUESTS, RATE, SECONDS = 100, 50, 10
# A slow query is repeated only for this long.
QUERY_SECONDS_MAX = 1.0
TIMEOUT_SECONDS, INDEXING_SECONDS = 60.0, 1800.0
_draw = random.Random(0)
_SYLLABLES = [chr(0xAC00 + 28 * number) for number in range(399)]
WORDS = ["".join(_draw.choices(_SYLLABLES, k=_draw.choice((2, 2, 3, 4)))) for _ in range(VOCABULARY)]
_WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(1, VOCABULARY + 1)))
WITHOUT_MATCH = "a phrase of common words without a match"
QUERIES = {
    "a rare word": {"q": RARE},
    "a common word": {"q": WORDS[0]},
    "a common word by date": {"q": WORDS[0], "sort": "newest"},
    "a word of one post in 500": {"q": WORDS[3000]},
    "two common words": {"q": f"{WORDS[1]} {WORDS[20]}"},
    "a phrase of common words": {"q": f'"{WORDS[0]} {WORDS[1]}"'},
    WITHOUT_MATCH: {"q": f'"{" ".join(WORDS[:3] * 3)}"'},
    "a common word with filters": {"q": WORDS[0], "board_id": 2, "writer_id": 7, "since": BEGIN.isoformat()},
}
GROWTH, OF_RARE = "CPU of a search for {}, large index x small one", "CPU of a search for a rare word, x /livez"
LATENCY = f"write to search result at {RATE} a second, p{{}}, s"
BOUNDS = {**{GROWTH.format(name): 3 for name in QUERIES}, OF_RARE: 10, LATENCY.format(99): 1.0}


def measure(board: EmbeddedBoard, rounds: int) -> list[Figures]:
    """Measure the time from the request that writes a post to the first search response that contains it."""
    word, delays, reader = f"w{secrets.token_hex(8)}", list[float](), Board(board.urls)
    # Id -> when it was created, and when its request began.
    unseen: dict[str, tuple[str, float]] = {}
    board.post()

    def write(due: float) -> None:
        time.sleep(max(0.0, due - time.monotonic()))
        began = time.monotonic()
        post = board.post(word)
        unseen[post["id"]] = post["created_at"], began

    def poll_search() -> bool:
        """Search once for all pending posts, because a search for each would be most of the load."""
        if waiting := unseen.copy():
            query = {"q": word, "sort": "newest", "since": min(waiting.values())[0]}
            for hit in reader.pages("search", "search", **query):
                if hit["article_id"] in waiting:
                    delays.append(time.monotonic() - unseen.pop(hit["article_id"])[1])
        return len(delays) == RATE * SECONDS

    start = time.monotonic() + 1
    with ThreadPoolExecutor(RATE) as pool:
        written = pool.map(write, [start + number / RATE for number in range(RATE * SECONDS)])
        try:
            wait_until(poll_search, "all posts in the index")
        finally:
            list(written)
    return [{LATENCY.format(share): statistics.quantiles(delays, n=100)[share - 1] for share in (50, 99)}]


def measure_alone(rounds: int) -> list[Figures]:
    """Measure the CPU time of each query at both index sizes, and the cost of indexing."""
    manage = SERVICES["search"].directory / "manage.py"
    with tempfile.TemporaryDirectory(prefix="board-bench-") as name, BrokerThread({}) as broker:
        directory, servers = Path(name), broker.bootstrap_servers
        create_topics(servers)
        environment = {"DATABASE_URL": f"sqlite:///{directory}/db", "KAFKA_BOOTSTRAP_SERVERS": servers, **key_files()}
        environment |= {"VALKEY_URL": f"redis://{NOBODY}/0", "ARTICLE_URL": f"http://{NOBODY}", "READING_CHECKS": "off"}
        subprocess.run([sys.executable, manage, "migrate", "--verbosity", "0"], env=os.environ | environment, check=True)
        with (
            ServiceProcess(manage, "worker", directory / "worker.log", **environment) as worker,
            ServiceProcess(manage, "web", directory / "web.log", **environment) as web,
        ):
            costs = []
            for first, last in itertools.pairwise((0, *SIZES)):
                _index(servers, range(first, last))
                # The first round fills caches.
                costs.append([_costs(web) for _ in range(rounds + 1)][1:])
            assert worker.process is not None
            whole = {
                "CPU of indexing a post, ms": cpu_seconds([worker.process.pid]) / SIZES[1] * 1000,
                "search index, bytes a post": (directory / "db").stat().st_size / SIZES[1],
            }
    return [whole, *map(_compared, *costs)]


def _compared(small: Figures, large: Figures) -> Figures:
    """Return the growth of each query's cost between the index sizes, and its cost on the large index."""
    found = {GROWTH.format(name): large[name] / small[name] for name in QUERIES}
    return found | {f"CPU of a search for {name}, x /livez": large[name] for name in QUERIES}


def _index(servers: str, numbers: range) -> None:
    producer = Producer({"bootstrap.servers": servers, "queue.buffering.max.messages": len(numbers)})
    for key, value in _posts(numbers):
        producer.produce(ARTICLE_TOPIC, value, key)
    assert producer.flush(TIMEOUT_SECONDS) == 0, "the broker has not taken the posts"
    behind = wait_for_groups(servers, ["search"], INDEXING_SECONDS)
    assert not behind, behind


def _posts(numbers: range) -> Iterator[tuple[str, bytes]]:
    for number in numbers:
        draw = random.Random(number)
        words = draw.choices(WORDS, cum_weights=_WEIGHTS, k=WORDS_IN_TITLE + WORDS_IN_TEXT) + [RARE] * (number < RARE_POSTS)
        history = History(str(number + 1), str(draw.randint(1, BOARDS)))
        event = history.create(BEGIN + timedelta(minutes=number), " ".join(words[:WORDS_IN_TITLE]))
        data = {"content": " ".join(words[WORDS_IN_TITLE:]), "writer_id": str(draw.randint(1, WRITERS))}
        yield event.subject, encode(replace(event, data=event.data | data))


def _costs(web: ServiceProcess) -> Figures:
    """Return the CPU time of each query relative to /livez."""
    assert web.process is not None
    pids, session = [web.process.pid], requests.Session()
    session.trust_env = False

    def cpu(path: str, *, has_results: bool = False) -> float:
        before, deadline, count = cpu_seconds(pids), time.monotonic() + QUERY_SECONDS_MAX, 0
        while count < REQUESTS and time.monotonic() < deadline:
            answer = session.get(web.url + path, timeout=TIMEOUT_SECONDS)
            count += 1
        answer.raise_for_status()
        # A search that has reached its limit of work is marked as partial, and may have found nothing yet.
        body = answer.json()
        assert bool(body.get("items")) == has_results or body.get("partial"), f"unexpected results at {path}: {body}"
        return (cpu_seconds(pids) - before) / count

    wait_until(lambda: session.get(f"{web.url}/v1/search?q=").json()["index"]["state"] == "current", "a current index")
    return {
        name: cpu(f"/v1/search?{urlencode(query)}", has_results=name != WITHOUT_MATCH) / cpu("/livez")
        for name, query in QUERIES.items()
    }
