"""Sends writes to a running board for `./board bench pipeline`, and waits until their events have arrived."""

import os
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from typing import Any

import urllib3
from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard

from bench.board.api_sites import POST
from bench.harness import usage
from bench.harness.http_load import CONNECTIONS

GROUPS = ("popular", "read-view", "search", "notification")
PARTITIONS = [(topic, number) for topic in (ARTICLE_TOPIC, COMMENT_TOPIC) for number in range(3)]
MEMBERS = 6
OPEN_POSTS = 40  # The number of posts that get the comments and likes.
POLL_SECONDS = 0.1
LIST_POLL_SECONDS = 0.002
WAIT_SECONDS_MAX = 300
IDLE_SAMPLE_SECONDS = 0.6
IDLE_SHARE_MAX = 0.03  # Of a core.


class LoadedBoard:
    """A board with members and posts. Each write causes one event."""

    def __init__(self, board: EmbeddedBoard) -> None:
        self.board = board
        self.list_url = f"{board.urls['web']}/read-view/v1/articles"
        self._http = urllib3.PoolManager(maxsize=CONNECTIONS + 1, timeout=ANSWER_TIMEOUT_SECONDS)
        self._admin = AdminClient({"bootstrap.servers": board.bootstrap_servers, "log_level": 0})
        self._tokens = [board.person(member)[1] for member in range(MEMBERS)]
        self._numbers = count()
        self._quiet_board_id = board.new_board()
        self._open_posts = [self.post(number) for number in range(OPEN_POSTS)]

    def post(self, number: int) -> str:
        return self._write("POST", "articles", number, POST)["id"]

    def comment(self, article_id: str, number: int) -> None:
        self._write("POST", "comments", number, {"article_id": article_id, "content": f"댓글 comment {number}"})

    def mixed_write(self, number: int) -> None:
        """Write a post, a comment or a like, in turn. Once all members like all open posts, they take their likes back."""
        turn, kind = divmod(number, 3)
        member, place = divmod(turn, OPEN_POSTS)
        if kind == 0:
            self.post(member)
        elif kind == 1:
            self.comment(self._open_posts[place], member)
        else:
            method = "DELETE" if member // MEMBERS % 2 else "PUT"
            self._write(method, f"articles/{self._open_posts[place]}/likes/me", member, None)

    def write_mixed(self, writes: int) -> None:
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(self.mixed_write, [next(self._numbers) for _ in range(writes)]))

    def listing_delay_ms(self) -> float:
        """Write a post, and return the time from the response until read-view lists it."""
        post = self._write("POST", "articles", 0, POST | {"board_id": self._quiet_board_id})
        url = f"{self.list_url}?board_id={self._quiet_board_id}&page_size=1"
        created_at = time.monotonic()
        while post["id"].encode() not in self._http.request("GET", url).data:
            waited = time.monotonic() - created_at
            assert waited < WAIT_SECONDS_MAX, "read-view does not list the post"
            time.sleep(max(LIST_POLL_SECONDS, waited / 10))
        return (time.monotonic() - created_at) * 1000

    def _write(self, method: str, path: str, member: int, body: object) -> Any:
        headers = {"Authorization": f"Bearer {self._tokens[member % MEMBERS]}"}
        response = self._http.request(method, f"{self.board.urls['web']}/v1/{path}", json=body, headers=headers)
        assert response.status < 300, response.data
        return response.json() if response.data else None

    def published(self) -> int:
        """Return the number of events in both topics."""
        ends = self._admin.list_offsets({TopicPartition(*partition): OffsetSpec.latest() for partition in PARTITIONS})
        return sum(end.result().offset for end in ends.values())

    def _committed(self, group: str) -> int:
        request = ConsumerGroupTopicPartitions(group, [TopicPartition(*partition) for partition in PARTITIONS])
        positions = self._admin.list_consumer_group_offsets([request])[group].result().topic_partitions
        return sum(max(0, position.offset) for position in positions)

    def wait_for_relays(self, events: int) -> None:
        _poll_until(lambda: self.published() >= events, "the relays have not sent all events")

    def wait_for_group(self, group: str, events: int) -> None:
        _poll_until(lambda: self._committed(group) >= events, f"{group} has not applied all events")

    def wait_for_groups(self, events: int) -> None:
        for group in GROUPS:
            self.wait_for_group(group, events)

    def cpu_seconds(self, process: str) -> float:
        return usage.cpu_seconds(usage.process_tree(self.board.pid(process)))

    def wait_until_idle(self, process: str) -> None:
        def is_idle() -> bool:
            cpu_before = self.cpu_seconds(process)
            time.sleep(IDLE_SAMPLE_SECONDS)
            return self.cpu_seconds(process) - cpu_before < IDLE_SAMPLE_SECONDS * IDLE_SHARE_MAX

        _poll_until(is_idle, f"{process} does not become idle")

    @contextmanager
    def unsupervised(self) -> Iterator[None]:
        """Pause the supervisor, which would restart the workers that a measurement has paused."""
        pid = self.board.supervisor_pid()
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)


def _poll_until(condition: Callable[[], bool], failure: str) -> None:
    """Poll at a fixed interval. The backoff of the tests' `wait_until` would add to the measured time."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not condition():
        assert time.monotonic() < deadline, failure
        time.sleep(POLL_SECONDS)
