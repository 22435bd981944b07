"""Creates everything on a board that expires, with its documented lifetime, so that the long-run test can check the expiry."""

import re
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta

import requests
from board_cli.deployment import kafka_clients
from board_cli.deployment.state import require_running
from board_cli.installation import tinykraft
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until
from year.club import Club, Member, Post
from year.curves import database

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)


@dataclass(frozen=True)
class Expiring:
    """It exists for `lifetime`, and is gone at most `delay` later, when the sweep that removes it has run."""

    name: str
    lifetime: timedelta
    exists: Callable[[], object]
    delay: timedelta = MINUTE


def create_all(club: Club, post: Post) -> list[Expiring]:
    """Call it right after `post` was written and mailed."""
    name = f"visitor{len(club.posts)}"
    rows = [*_rows(club.board), _visits(club.board, post)]
    return [*rows, *_credentials(club, name), *_files_and_copies(club, name, post), *_of_brokers(club.board, name)]


def _rows(board: EmbeddedBoard) -> Iterator[Expiring]:
    def newest(service: str, table: str, column: str, days: int) -> Expiring:
        def value(query: str, *parameters: str) -> str:
            with database(board, service) as connection:
                return connection.execute(query, parameters).fetchone()[0]

        written = value(f"SELECT max({column}) FROM {table}")
        query = f"SELECT count(*) FROM {table} WHERE {column} = ?"
        return Expiring(f"a row of {service}'s {table}", days * DAY, lambda: value(query, written))

    yield newest("article", "outbox_event", "sent_at", 1)
    yield newest("article", "idempotency_key", "created_at", 1)
    yield newest("notification", "consumed_event", "consumed_at", 30)
    yield newest("notification", "notification", "at", 90)


def _visits(board: EmbeddedBoard, post: Post) -> Expiring:
    """Visits are stored up to a second late, and a repeated one gets a new time. So they are found by their post."""

    def exist() -> bool:
        with database(board, "web") as connection:
            return bool(connection.execute("SELECT 1 FROM visit WHERE article_id = ?", [int(post.id)]).fetchall())

    wait_until(exist, f"a stored visit to {post}")
    # Old visits are removed when a new one is stored, which here is at the next meeting.
    return Expiring("the visits to a post", 180 * DAY, exist, DAY)


def _credentials(club: Club, name: str) -> Iterator[Expiring]:
    board, member, suspended = club.board, Member(club.board, name), Member(club.board, f"{name}-rude")
    yield Expiring("a session", 30 * DAY, member.is_logged_in)
    token = member.token()
    yield Expiring("a token", HOUR, lambda: board.ask("notification", "GET", "notifications", headers=token).ok)
    reset = _link(board.must("reset-link", name))
    yield Expiring("a link for a new password", DAY, lambda: 'type="password"' in _open(reset))
    invitation = _link(board.must("invite"))

    def admits() -> bool:
        # While sign-up is open, the form does not look at the invitation.
        board.must("signup", "invitation")
        page = _open(invitation)
        board.must("signup", "open")
        return 'type="password"' in page

    yield Expiring("an invitation", 7 * DAY, admits)
    board.must("suspend", suspended.name, "--reason", "rude", "--days", "7")
    yield Expiring("a suspension", 7 * DAY, lambda: suspended.ask_for_token().status_code == 403)


def _files_and_copies(club: Club, name: str, post: Post) -> Iterator[Expiring]:
    member = Member(club.board, f"{name}-busy")
    picture = member.upload()["url"].rpartition("/")[2]
    uploads = club.board.layout.data / "uploads"
    yield Expiring("a picture that was never posted", 2 * DAY, lambda: list(uploads.rglob(picture)), HOUR)
    member.send(f"/report/article/{post.id}", reason="spam", note="Is this an advertisement?")
    club.staff.send(f"/mod/article/{post.id}/dismiss")

    def has_copy() -> bool:
        with database(club.board, "web") as connection:
            return bool(connection.execute("SELECT 1 FROM reported_text WHERE title = ?", [post.title]).fetchall())

    yield Expiring("the copy of a reported text", 30 * DAY, has_copy, HOUR)


def _of_brokers(board: EmbeddedBoard, name: str) -> Iterator[Expiring]:
    """A program of the club's own writes one record in a transaction, commits an offset, and never comes back."""
    # This also tells the Kafka clients of this process how to log in.
    layout, _ = require_running(board.layout.data)
    servers, partition = board.bootstrap_servers, TopicPartition(name, 0)
    admin = AdminClient(kafka_clients.for_producer(servers))
    admin.create_topics([NewTopic(name, 1)])[name].result()
    producer = Producer(kafka_clients.for_producer(servers, {"transactional.id": name}))
    producer.init_transactions(4 * ANSWER_TIMEOUT_SECONDS)
    producer.begin_transaction()
    producer.produce(name, b"once")
    producer.commit_transaction(ANSWER_TIMEOUT_SECONDS)
    consumer = Consumer(kafka_clients.for_consumer(servers, {"group.id": name}))
    consumer.commit(offsets=[TopicPartition(name, 0, 1)], asynchronous=False)
    consumer.close()

    def has_offset() -> bool:
        admin = AdminClient(kafka_clients.for_producer(servers))
        found = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(name, [partition])])[name].result()
        return found.topic_partitions[0].offset == 1

    def has_record() -> bool:
        admin = AdminClient(kafka_clients.for_producer(servers))
        return admin.list_offsets({partition: OffsetSpec.earliest()})[partition].result().offset == 0

    def transactions(*arguments: str) -> list[str]:
        command = [tinykraft(), "transactions", *kafka_clients.options(layout), *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()[1:]

    producers = ("describe-producers", "--topic", name, "--partition", "0")
    yield Expiring("a producer id", DAY, lambda: transactions(*producers), 10 * MINUTE)
    yield Expiring("a transactional id", 7 * DAY, lambda: any(name in line.split() for line in transactions("list")), HOUR)
    yield Expiring("the offset of a group without members", 7 * DAY, has_offset, 10 * MINUTE)
    yield Expiring("a record of a topic with the default retention", 7 * DAY, has_record)


def _link(output: str) -> str:
    return re.findall(r"http://\S+", output)[0]


def _open(url: str) -> str:
    with requests.Session() as browser:
        return browser.get(url, timeout=ANSWER_TIMEOUT_SECONDS).text
