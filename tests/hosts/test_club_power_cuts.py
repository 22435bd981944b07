"""Power cuts of a club's small server, whose one broker fsyncs before it acknowledges. All its data is on one disk."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psutil
import pytest
import requests
from board_cli.clients.records import records
from board_cli.deployment import kafka_clients
from board_cli.deployment.state import require_running
from board_cli.startup.partition_recovery import offsets
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from hosts.disks import Disk
from hosts.network import Network
from process_states import is_alive
from small_club import SmallClub, small_club
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]
POSTS = 20


@pytest.fixture
def disk(network: Network) -> Iterator[Disk]:
    disk = Disk(network.directory / "disk")
    yield disk
    disk.remove()


def cut_power(board: SmallClub, disk: Disk) -> None:
    supervisor = psutil.Process(board.supervisor_pid())
    processes = [supervisor, *supervisor.children(recursive=True)]
    for process in processes:  # None may notice the end of another, and save its data.
        process.suspend()
    disk.cut_power()
    for process in reversed(processes):
        process.kill()

    def has_ended(process: psutil.Process) -> bool:
        with suppress(psutil.NoSuchProcess):  # The files of a zombie are open until its last thread has ended.
            return not is_alive(process.pid) and process.num_threads() == 1
        return True

    wait_until(lambda: all(map(has_ended, processes)), "the end of all processes")
    disk.restore_power()


def wait_until_sent(board: SmallClub) -> None:
    wait_until(lambda: board.made("article", "GET", "outbox")["unsent"] == 0, "the broker to acknowledge all events")


def posts_in_log(board: SmallClub) -> set[str]:
    servers = require_running(board.layout.data)[0].bootstrap_servers
    events = (json.loads(record.value()) for record in records(servers, offsets(servers, {"article-topic": 3})))
    return {event["subject"] for event in events if event["type"] in ("article.created", "article.updated")}


def post_until_the_power_is_cut(board: SmallClub, disk: Disk) -> list[str]:
    """Return the ids of the acknowledged posts. The broker has acknowledged the events of at least the first POSTS."""
    posts = [board.post()["id"] for _ in range(POSTS)]
    wait_until_sent(board)

    def write() -> None:
        with suppress(requests.RequestException):
            for _ in range(100 * POSTS):
                posts.append(board.post()["id"])

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        wait_until(lambda: len(posts) >= 2 * POSTS or writing.done(), "enough posts")
        cut_power(board, disk)
    writing.result()
    assert len(posts) >= 2 * POSTS
    return posts


def test_power_cuts_lose_no_acknowledged_post(disk: Disk) -> None:
    """The first cut comes seconds after the first start, when the kernel has written back nothing by itself."""
    with small_club(disk.path / "data") as board:
        posts: set[str] = set()
        for is_purged in (False, True, False):
            if is_purged:  # Its logs then begin in the middle.
                board.made("article", "DELETE", f"articles/{posts.pop()}")
                board.must("purge")
            posts.update(post_until_the_power_is_cut(board, disk))
            board.up()
            wait_until_sent(board)
            assert posts <= posts_in_log(board)
            assert board.must("verify").endswith("no difference\n")
        assert board.must("status").endswith("\nhealthy\n")


def test_without_fsync_a_power_cut_loses_acknowledged_events(disk: Disk) -> None:
    with small_club(disk.path / "data") as board:
        admin = AdminClient(kafka_clients.for_producer(require_running(board.layout.data)[0].bootstrap_servers))
        entry = ConfigEntry("flush.messages", "1000000", incremental_operation=AlterConfigOpType.SET)
        topic = ConfigResource(ResourceType.TOPIC, "article-topic", incremental_configs=[entry])
        admin.incremental_alter_configs([topic])[topic].result(TIMEOUT_SECONDS)
        posts = {board.post()["id"] for _ in range(POSTS)}
        wait_until_sent(board)
        assert posts <= posts_in_log(board)
        cut_power(board, disk)
        board.up()
        assert not posts <= posts_in_log(board)
        wait_until(lambda: "needs repair: the log lacks its newest events" in board.run("status").stdout, "the warning")
