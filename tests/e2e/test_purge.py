"""End-to-end tests of `./board purge`: they search the bytes of a real board's files for deleted texts, before and after.

Each board is the test's own, because the other tests read logs from offset 0.

A purge publishes the databases' present state again, deletes the older part of the Kafka log (the "cut"), and rewrites the other
stores. With `--job` it runs only if something was deleted, and cuts only the partitions concerned. `Record` is its history.
"""

import base64
import json
import re
import shutil
import signal
import sqlite3
import subprocess
import threading
import time
import zlib
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import log_guard
import pytest
import requests
from board_cli.deployment.purge_record import Record
from board_cli.running.clients.groups import wait_for_groups
from board_cli.running.startup.partitions import HISTORY_TOPIC
from board_cli.services import GROUPS, SERVICES, TOPICS
from board_cli.upkeep.purging import cluster, reading
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, ResourceType
from expected_outages import expect_full_valkey, expect_lost_data, expect_new_apache_kafka
from peers.apache_kafka import ApacheKafka
from redis import Redis
from running_board import EmbeddedBoard, embedded_board, given_board
from waiting import wait_until

pytestmark = [
    pytest.mark.skipif(given_board() is not None, reason="the board that runs is not the launcher's"),
    pytest.mark.timeout(900),
]
PASSWORD = "outbox before broker"
NAME = "leaving-member"
# The texts to erase ("전화" means "phone"). They are in: a deleted post, an edited post, a deleted comment, a comment below the
# deleted post, a dead letter, and a post of the deleted account NAME.
DELETED, EDITED, COMMENT, BELOW, LETTER, HERS = SECRETS = tuple(f"전화 010-5555-000{number}" for number in range(6))
SET_ON_THE_TOPIC = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
ENGLISH = {"Accept-Language": "en"}
KEPT, REPORTED = "a text that stays", "전화 010-5555-0100"
# What Django signs: compressed and in base64, so that a plain search would miss it.
SESSION = re.compile(rb"\.(eJ[\w-]+):")


def directories_with(text: str, *directories: Path) -> set[str]:
    """Return the top-level directories that contain the text in a file: in UTF-8, escaped as in JSON, or in a signed session."""
    forms, found = {text.encode(), json.dumps(text)[1:-1].encode()}, set[str]()
    for directory in directories:
        # Indexes have only numbers, and Apache Kafka's are large.
        for path in (file for file in directory.rglob("*") if file.suffix not in (".index", ".timeindex")):
            with suppress(FileNotFoundError, IsADirectoryError):
                data = path.read_bytes()
                if any(form in content for content in (data, *_sessions(data)) for form in forms):
                    found.add(path.relative_to(directory).parts[0])
    return found


def _sessions(data: bytes) -> Iterator[bytes]:
    for packed in SESSION.findall(data):
        with suppress(ValueError, zlib.error):
            yield zlib.decompress(base64.urlsafe_b64decode(packed + b"=="))


class Member:
    """A browser without JavaScript."""

    def __init__(self, board: EmbeddedBoard, name: str) -> None:
        self._url, self._session = board.urls["web"], requests.Session()
        self._name = name
        self._session.trust_env = False
        self._session.headers["Connection"] = "close"
        assert board.ask("web", "POST", "accounts", {"name": name, "password": PASSWORD}).ok
        self.send("/login", name=name, password=PASSWORD)

    def read(self, path: str) -> str:
        return self._session.get(self._url + path, timeout=30).text

    def download(self, path: str) -> bytes | None:
        response = self._session.get(self._url + path, timeout=30)
        return None if response.status_code == 404 else response.content

    def ask(self, method: str, path: str, body: bytes | None = None) -> requests.Response:
        """Send a request to the REST API with a new token of this member."""
        tokens = self._session.post(f"{self._url}/v1/tokens", json={"name": self._name, "password": PASSWORD}, timeout=30).json()
        headers = {"Authorization": f"Bearer {tokens['token']}", "Content-Type": "text/plain"}
        return self._session.request(method, f"{self._url}/v1/{path}", data=body, headers=headers, timeout=30)

    def send(self, path: str, form_at: str = "", **fields: str) -> str:
        """Open the form and send it; returns where that leads."""
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', self.read(form_at or path))[0]
        answer = self._session.post(self._url + path, {"csrfmiddlewaretoken": token, **fields}, allow_redirects=False, timeout=30)
        assert answer.status_code == 303, answer.text
        return answer.headers["Location"].partition("?")[0]


def settle(board: EmbeddedBoard) -> None:
    """Wait until all events are sent and consumed."""
    wait_until(lambda: not any(board.made(name, "GET", "outbox")["unsent"] for name in ("article", "comment")), "empty outboxes")
    assert wait_for_groups(board.bootstrap_servers, GROUPS, 120) == []


def write_and_delete(board: EmbeddedBoard) -> str:
    """Write and delete each of SECRETS and NAME in a different way. Returns the id of the post that stays."""
    log_guard.expect("*-worker", "dead letter from article-topic-.*specversion: a text is needed")
    with Redis(port=board.layout.port_numbers.valkey_port) as valkey:
        valkey.config_set("rdbcompression", "no")  # or the search would miss what a rewrite keeps
    staying, leaving = Member(board, "staying-member"), Member(board, NAME)
    deleted = staying.send("/b/free/new", board="free", title=DELETED, content=DELETED)
    leaving.send("/b/free/new", board="free", title="hers", content=HERS)
    kept = board.made("article", "POST", "articles", {"board_id": "1", "title": EDITED, "content": EDITED * 500})["id"]
    comment = board.made("comment", "POST", "comments", {"article_id": kept, "content": COMMENT})["id"]
    board.made("comment", "POST", "comments", {"article_id": deleted.removeprefix("/a/"), "content": BELOW})
    board.comment(kept, comment)
    board.like(kept, 2)
    producer = Producer({"bootstrap.servers": board.bootstrap_servers})
    # An invalid event, which the consumers copy to their dead letter topics.
    producer.produce("article-topic", json.dumps({"type": "article.created", "specversion": [LETTER]}, ensure_ascii=False))
    assert producer.flush(30) == 0
    settle(board)
    board.made("article", "PATCH", f"articles/{kept}", {"title": KEPT, "content": KEPT})
    board.made("comment", "DELETE", f"comments/{comment}")
    headers = {"Authorization": f"Bearer {board.staff_token()}"}
    assert board.ask("article", "DELETE", f"articles/{deleted.removeprefix('/a/')}", headers=headers).ok
    leaving.send("/settings/delete", password=PASSWORD)
    settle(board)
    return str(kept)


@contextmanager
def somebody_writes(board: EmbeddedBoard) -> Iterator[list[int]]:
    """Keep posting as staff, who have no rate limit, and yield the list of response statuses."""
    statuses, stop = list[int](), threading.Event()
    headers = {"Authorization": f"Bearer {board.staff_token()}"}

    def write() -> None:
        while not stop.wait(0.5):
            body = {"board_id": "1", "title": "meanwhile", "content": ""}
            statuses.append(0)  # unless there is an answer
            statuses[-1] = board.ask("article", "POST", "articles", body, headers=headers).status_code

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield statuses
    finally:
        stop.set()
        thread.join()


def assert_erased(board: EmbeddedBoard, kept: str, *others: Path) -> None:
    assert {text: found for text in (*SECRETS, NAME) if (found := directories_with(text, board.layout.data, *others))} == {}
    # The purge has removed its temporary topic settings.
    assert own_settings(board) == {"cleanup.policy", "retention.ms", "retention.bytes", "flush.messages"}
    assert board.must("verify").endswith("no difference\n")
    assert_shown(board, kept)


def assert_shown(board: EmbeddedBoard, kept: str) -> None:
    shown = board.call("read-view", "GET", f"articles/{kept}")
    assert (shown.headers["X-Source"], shown.json()["content"], shown.json()["like_count"]) == ("projection", KEPT, 1)


def own_settings(board: EmbeddedBoard) -> set[str]:
    """Return the names of the settings that are overridden for any event topic."""
    admin = AdminClient({"bootstrap.servers": board.bootstrap_servers})
    futures = admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic) for topic in TOPICS])
    return {name for future in futures.values() for name, entry in future.result().items() if entry.source == SET_ON_THE_TOPIC}


def test_purge_erases_deleted_texts_from_every_file_and_keeps_the_rest(tmp_path: Path) -> None:
    with embedded_board(tmp_path) as board:
        kept, brokers = write_and_delete(board), set(board.broker_names())
        # Before the purge, the search must find each text where it is expected.
        assert directories_with(DELETED, tmp_path) >= brokers | {"article", "valkey", "web"}
        assert directories_with(EDITED, tmp_path) >= brokers | {"article", "valkey"}
        assert directories_with(HERS, tmp_path) >= brokers | {"article", "valkey"}
        # These two services have deleted their rows, but the text may or may not remain in SQLite's write-ahead log.
        consumers = {"search", "notification"}
        assert (
            directories_with(COMMENT, tmp_path) - consumers
            == directories_with(BELOW, tmp_path) - consumers
            == brokers | {"comment"}
        )
        assert directories_with(NAME, tmp_path) - consumers == brokers | {"web", "valkey"}
        assert directories_with(LETTER, tmp_path) == brokers | {"log", "notification"}  # Its inbox stores dead letters as rows.
        assert "article-topic.read-view.dlt" in " ".join(directories_with(LETTER, tmp_path / "broker-1"))
        assert not any(log_start_offsets(board)) and deletions_are_seen(board)

        with somebody_writes(board) as statuses:
            assert board.must("purge").startswith("purged in ")
        assert set(statuses) == {201}
        assert_erased(board, kept)
        assert directories_with(KEPT, tmp_path) >= brokers | {"article", "valkey"}
        assert any(log_start_offsets(board))
        assert board.must("purge", "--job").startswith("nothing was deleted")
        records = reading.records(board.bootstrap_servers, cluster.ranges(board.bootstrap_servers, TOPICS))
        assert "article.updated" in {json.loads(record.value() or b"")["type"] for record in records}
        assert (
            "a purge has since" in requests.get(f"{board.urls['web']}/console/journey/{kept}", headers=ENGLISH, timeout=30).text
        )
        assert KEPT in "".join(board.page(f"/console/topics/article-topic/{number}?offset=0") for number in range(3))

        rebuild(board, "read-view")
        assert_shown(board, kept)


def assert_job_copies_only_what_shares_a_partition_with_a_deletion(board: EmbeddedBoard, *others: Path) -> None:
    """Delete a post with a comment, and count the records that the job adds to each partition."""
    deleted, *kept = (str(board.post(title)["id"]) for title in (DELETED, *[KEPT] * 30))
    for post, text in ((deleted, BELOW), *((post, KEPT) for post in kept)):
        board.made("comment", "POST", "comments", {"article_id": post, "content": text})
    board.made("article", "DELETE", f"articles/{deleted}")
    settle(board)
    before = cluster.ranges(board.bootstrap_servers, TOPICS)
    keys = {
        partition: {item.key() for item in reading.records(board.bootstrap_servers, {partition: before[partition]})}
        for partition in before
    }
    stale = {partition for partition in before if deleted.encode() in keys[partition]}
    assert {topic for topic, _ in stale} == {"article-topic", "comment-topic"} and len(stale) == 2

    assert board.must("purge", "--job").startswith("purged in ")
    after = cluster.ranges(board.bootstrap_servers, TOPICS)
    assert {partition for partition in after if after[partition] != before[partition]} == stale
    for partition in stale:
        copies = [
            json.loads(item.value() or b"") for item in reading.records(board.bootstrap_servers, {partition: after[partition]})
        ]
        posts = [event["subject"] for event in copies if "content" in event["data"]]
        assert {post.encode() for post in posts} <= keys[partition] - {deleted.encode()}
        assert [posts.count(post) for post in kept] == [post.encode() in keys[partition] for post in kept]
    assert [directories_with(text, board.layout.data, *others) for text in (DELETED, BELOW)] == [set(), set()]
    for name in ("read-view", "search"):
        rebuild(board, name)
    assert board.must("verify").endswith("no difference\n")
    assert board.must("purge", "--job").startswith("nothing was deleted")


def test_the_job_copies_only_the_partitions_in_which_something_was_deleted(tmp_path: Path) -> None:
    with embedded_board(tmp_path, brokers=1) as board:
        assert_job_copies_only_what_shares_a_partition_with_a_deletion(board)


@pytest.mark.soak
def test_the_job_erases_a_reported_text_when_nothing_else_is_due(tmp_path: Path) -> None:
    """A report keeps a copy of the reported text for the moderators, until 30 days after the report is closed."""
    with embedded_board(tmp_path, brokers=1) as board:
        staff, author, reporter = (Member(board, name) for name in ("olga", "minji", "jun"))
        board.must("staff", "olga")
        post = author.send("/b/free/new", board="free", title="reported", content=REPORTED)
        board.made("comment", "POST", "comments", {"article_id": post.removeprefix("/a/"), "content": "a comment that stays"})
        reporter.send(post.replace("/a/", "/report/article/"), reason="privacy")
        author.send(f"{post}/delete")
        settle(board)
        board.must("purge")

        assert REPORTED in staff.read("/mod") and directories_with(REPORTED, board.layout.data) == {"web"}
        assert "a comment that stays" in board.page(post)
        staff.send(f"{post.replace('/a/', '/mod/article/')}/dismiss", form_at="/mod")
        assert board.must("purge", "--job").startswith("nothing was deleted") and REPORTED in staff.read("/mod/closed")
        with closing(sqlite3.connect(board.layout.paths.database_file(SERVICES["web"]), timeout=30)) as database, database:
            database.execute("UPDATE report SET closed_at = datetime(closed_at, '-30 days')")
        assert board.must("purge", "--job").startswith("purged in ")
        assert not directories_with(REPORTED, board.layout.data)
        assert board.must("purge", "--job").startswith("nothing was deleted")


def test_a_deletion_by_staff_erases_the_reported_copies_and_their_files(tmp_path: Path) -> None:
    """Staff delete one post on its page, and another through the REST API after they have dismissed its report."""
    with embedded_board(tmp_path, brokers=1) as board:
        staff, author, reporter = (Member(board, name) for name in ("olga", "minji", "jun"))
        board.must("staff", "olga")
        posts, files = [], []
        for _ in range(2):
            file = author.ask("POST", "files?name=list.txt", REPORTED.encode()).json()
            posts.append(author.send("/b/free/new", board="free", title=REPORTED, content=f"{REPORTED} {file['markdown']}"))
            files.append(file["url"])
            reporter.send(posts[-1].replace("/a/", "/report/article/"), reason="privacy", note=REPORTED)
        comment = board.made("comment", "POST", "comments", {"article_id": posts[0].removeprefix("/a/"), "content": REPORTED})
        reporter.send(f"/report/comment/{comment['id']}", reason="abuse")
        staff.send(f"{posts[1].replace('/a/', '/mod/article/')}/dismiss", form_at="/mod")
        assert all(staff.download(file) == REPORTED.encode() for file in files)

        staff.send(f"{posts[0]}/delete")
        assert staff.ask("DELETE", posts[1].replace("/a/", "articles/")).ok
        settle(board)
        board.must("purge")
        assert not directories_with(REPORTED, board.layout.data)
        assert [staff.download(file) for file in files] == [None, None]


def log_start_offsets(board: EmbeddedBoard) -> list[int]:
    return [offsets.start for offsets in cluster.ranges(board.bootstrap_servers, TOPICS).values()]


def deletions_are_seen(board: EmbeddedBoard) -> bool:
    """Whether the job would purge."""
    return reading.has_deletions(board.bootstrap_servers, cluster.ranges(board.bootstrap_servers, TOPICS))


def rebuild(board: EmbeddedBoard, name: str) -> None:
    service = SERVICES[name]
    subprocess.run(board.layout.manage("rebuild"), cwd=service.directory, env=board.layout.service_env(service), check=True)


def refusal(board: EmbeddedBoard) -> str:
    done = board.run("purge")
    assert done.returncode == 1, done.stdout
    return done.stderr


@pytest.mark.soak
def test_a_purge_that_is_killed_anywhere_is_completed_by_the_next(tmp_path: Path) -> None:
    with embedded_board(tmp_path) as board:
        kept, record = write_and_delete(board), Record(tmp_path)

        def is_set(name: str) -> bool:
            return name in own_settings(board)

        # The stages at which the purge is killed, each with a check that it has been reached.
        moments: dict[str, Callable[[], bool]] = {
            "the roll": lambda: is_set("segment.ms"),
            "a republish": lambda: bool(directories_with("log.republish-began", tmp_path / "broker-1")),
            "the cut": lambda: any(log_start_offsets(board)),
        }
        for what, has_come in moments.items():
            with subprocess.Popen(board.command("purge"), env=board.environment) as purge:
                wait_until(has_come, what)
                purge.send_signal(signal.SIGSTOP)
                try:
                    assert "another purge is running" in refusal(board)
                finally:
                    purge.kill()
            status = board.run("status")
            assert status.returncode == 1 and "it was interrupted" in status.stdout and record.history().is_needed
        board.must("purge")
        assert_erased(board, kept)
        assert board.must("status").endswith("\nhealthy\n")


@pytest.mark.soak
def test_purge_refuses_to_run_while_a_broker_group_or_database_is_unavailable(tmp_path: Path) -> None:
    expect_lost_data()
    with embedded_board(tmp_path) as board:
        write_and_delete(board)
        with board.stopped("broker-3"):
            assert "broker 3 is down or behind" in refusal(board)
        with board.stopped("popular worker"):
            assert "the group popular does not read it" in refusal(board)
        board.down()
        shutil.rmtree(tmp_path / "article")
        board.up()
        assert "board: article: " in refusal(board)
        assert not any(log_start_offsets(board))
        assert "purge: failed at " in board.run("status").stdout


@pytest.mark.soak
def test_the_job_purges_when_something_was_deleted_also_after_a_restart(tmp_path: Path) -> None:
    with embedded_board(tmp_path, brokers=1, environment={"BOARD_PURGE_SECONDS": "5"}) as board:
        record, post = Record(tmp_path), board.post(DELETED)
        posted_at = time.time()
        wait_until(lambda: record.history().erased_until > posted_at, "the job")
        assert not any(log_start_offsets(board)) and "broker" in directories_with(DELETED, tmp_path)
        board.made("article", "DELETE", f"articles/{post['id']}")
        deleted_at = time.time()
        board.down()
        board.up()
        wait_until(lambda: record.history().erased_until > deleted_at, "the purge", 300)
        assert not directories_with(DELETED, tmp_path)


@pytest.mark.soak
def test_purge_works_after_added_partitions_a_failover_and_eviction_from_a_private_board(tmp_path: Path) -> None:
    expect_full_valkey()
    with embedded_board(tmp_path) as board:
        staff, private = {"Authorization": f"Bearer {board.staff_token()}"}, board.new_board()
        assert board.ask("article", "PATCH", f"boards/{private}", {"reading": "members"}, headers=staff).ok
        evicted, closed, public = (
            board.post(*arguments)["id"] for arguments in ((DELETED, private), ("closed", private), ("public", "1"))
        )
        board.made("comment", "POST", "comments", {"article_id": evicted, "content": BELOW})
        board.down()
        board.environment["BOARD_PARTITIONS"] = "5"
        board.up()
        history = AdminClient({"bootstrap.servers": board.bootstrap_servers}).list_topics(timeout=30).topics[HISTORY_TOPIC]
        board.kill(board.layout.broker_name(history.partitions[0].leader))
        newer = [board.post()["id"] for _ in range(100)]
        settle(board)
        with Redis(port=board.layout.port_numbers.valkey_port) as valkey:
            valkey.config_set("maxmemory", 1)  # Makes the projection evict old posts.
            wait_until(lambda: not valkey.keys(f"read_view:*:{evicted}"), "the eviction")
            valkey.config_set("maxmemory", 0)
        for reader, rest in ((None, [public]), (2, [public, closed, evicted])):  # A guest, and test user 2.
            page = board.made("read-view", "GET", "articles", by=reader, cursor=newer[0])
            assert ([article["id"] for article in page["items"]], page["total"]) == (rest, len(newer) + len(rest))
        assert board.call("read-view", "GET", f"articles/{closed}").status_code == 404
        assert board.ask("article", "DELETE", f"articles/{evicted}", headers=staff).ok
        producer = Producer({"bootstrap.servers": board.bootstrap_servers})
        producer.produce("article-topic", json.dumps({"type": "article.created", "specversion": [LETTER]}), partition=4)
        assert producer.flush(30) == 0
        kept = write_and_delete(board)
        board.wait_ready()
        board.must("purge")
        assert_erased(board, kept)
        for name in ("read-view", "search"):
            rebuild(board, name)
        assert_erased(board, kept)


@pytest.mark.soak
@pytest.mark.usefixtures("kafka_jars")
def test_purge_works_on_apache_kafka(tmp_path: Path) -> None:
    expect_new_apache_kafka()
    with (
        ApacheKafka(heap="512m", overrides={"log.retention.check.interval.ms": "5000"}) as kafka,
        embedded_board(tmp_path, external_broker=kafka.bootstrap_servers) as board,
    ):
        kept = write_and_delete(board)
        assert all(directories_with(text, kafka.data_directory()) for text in (*SECRETS, NAME))
        board.must("purge")
        assert_erased(board, kept, kafka.data_directory())
        rebuild(board, "read-view")
        assert_shown(board, kept)
        assert_job_copies_only_what_shares_a_partition_with_a_deletion(board, kafka.data_directory())
