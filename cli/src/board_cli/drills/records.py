"""Drills (experiments) that write posts, comments and likes, and find their records, which are keyed by the post's id.

Each drill settles a quiz question of `board_lessons.drills`, and returns `Outcome(answer, whether the lesson's statement holds,
measurements)`. The answer is one of the indexes defined above the drill. `drill.tail` consumes topics from their present end, and
`tail.of(keys, n)` waits for n records with these keys. `drill.linger` pauses for a user who is watching. Posts are articles.
"""

import os
import time
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from board_cli.drills import texts
from board_cli.drills.drill import SHORT_SECONDS, TOPIC, Drill, Outcome
from board_cli.drills.people import TITLE
from board_cli.drills.tail import Record, Tail
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import GROUPS
from board_cli.waiting import attempts

COMMENT_TOPIC = "comment-topic"
READER = "popular"  # The service that ranks popular posts.
POSTS = 6
LIKERS = 5
ROUNDS_MAX = 20  # Posts may land in one partition by chance, so a drill tries up to this many rounds.
SETTLE_SECONDS = 1.0  # Another record that the same request causes would arrive within this time.

CALLED, READ_DATABASE, READ_EVENT = range(3)  # How READER learns of a post: an HTTP call, the article database, or an event.


def one_post(drill: Drill) -> Outcome:
    """Follow a post to its consumers, and check that `popular` learned of it neither by HTTP nor from the database."""
    people, log = drill.people(), drill.log_of(READER)
    with drill.tail(TOPIC) as tail:
        began, began_at = time.monotonic(), time.time()
        article_id, request_id = people.post_with_request_id()
        drill.report(texts.POST_TAKEN, milliseconds=_milliseconds(began))
        found = tail.of({article_id}, 1)
    took: dict[str, int] = {}
    if found:
        took["log"] = max(0, round((found[0].written - began_at) * 1000))
        drill.report(texts.POST_IN_THE_LOG, record=found[0], milliseconds=took["log"])
        took |= _wait_for_readers(drill, found[0], began)
    called = request_id in log.new_text()  # A service that is called writes the id of the request to its log.
    opened = any(has_open(drill.pid_of(name), drill.layout.data / "article") for name in (READER, f"{READER} worker"))
    answer = way_of_learning(called=called, reads_database=opened, has_read_event=READER in took)
    return Outcome(answer, answer == READ_EVENT, {f"{name}_ms": milliseconds for name, milliseconds in took.items()})


def way_of_learning(*, called: bool, reads_database: bool, has_read_event: bool) -> int:
    if called or reads_database:
        return CALLED if called else READ_DATABASE
    if not has_read_event:
        raise CliError(f"{READER} did not learn of the post within {SHORT_SECONDS:.0f} s; see {PROGRAM} groups")
    return READ_EVENT


def _wait_for_readers(drill: Drill, record: Record, began: float) -> dict[str, int]:
    """Return the milliseconds until each group has committed the record. Groups that time out are left out."""
    took: dict[str, int] = {}
    for _ in attempts(SHORT_SECONDS, poll_seconds=0):
        for group in drill.view.readers_of(record.place, record.offset):
            if group not in took:
                took[group] = _milliseconds(began)
                drill.report(texts.GROUP_HAS_READ, group=group, milliseconds=took[group])
        if len(took) >= len(GROUPS):
            break
    return took


def has_open(pid: int, directory: Path) -> bool:
    """Return whether the process has a file of this directory open."""
    for link in Path(f"/proc/{pid}/fd").glob("*"):
        try:
            if Path(os.readlink(link)).is_relative_to(directory):
                return True
        except OSError:  # closed meanwhile
            continue
    return False


def _milliseconds(began: float) -> int:
    return round((time.monotonic() - began) * 1000)


ARTICLE_TOPIC_GROWS, COMMENT_TOPIC_GROWS, BOTH_GROW = range(3)  # Which topics get a record for a new comment.


def one_comment(drill: Drill) -> Outcome:
    people = drill.people()
    with drill.tail(TOPIC, COMMENT_TOPIC) as tail:
        article_id = people.post()
        tail.of({article_id}, 1)
        drill.report(texts.POST_TO_COMMENT_ON)
        drill.linger()
        people.board.create_comment(article_id, TITLE, people.ids[0])
        drill.report(texts.COMMENT_TAKEN)
        tail.of({article_id}, 2)
        tail.read(SETTLE_SECONDS)
    found = tail.of({article_id})[1:]  # The first record is the post's own creation.
    for record in found:
        drill.report(texts.RECORD, record=record, type=record.event["type"])
    drill.linger()
    answer = grown({record.topic for record in found})
    counts = Counter(record.topic for record in found)
    return Outcome(answer, answer == COMMENT_TOPIC_GROWS, {topic: counts[topic] for topic in (TOPIC, COMMENT_TOPIC)})


def grown(topics: Collection[str]) -> int:
    if not topics:
        raise CliError("the comment did not reach any topic; look at the log of the comment worker")
    if len(topics) > 1:
        return BOTH_GROW
    return COMMENT_TOPIC_GROWS if COMMENT_TOPIC in topics else ARTICLE_TOPIC_GROWS


INTO_ONE, COPIED, SPREAD = range(3)  # New posts go to one partition, are copied to several, or are spread over them.


def six_posts(drill: Drill) -> Outcome:
    people = drill.people()
    posts: set[str] = set()
    with drill.tail(TOPIC) as tail:
        for _ in range(ROUNDS_MAX):
            posts |= {people.post() for _ in range(POSTS)}
            records = tail.of(posts, len(posts))
            if len({record.partition for record in records}) > 1:
                break
        tail.read(SETTLE_SECONDS)
    records = tail.of(posts)
    counts = Counter(record.partition for record in records)
    for partition, count in sorted(counts.items()):
        drill.report(texts.POSTS_IN_PARTITION, partition=partition, count=count)
    drill.linger()
    answer = placement(posts, records)
    return Outcome(answer, answer == SPREAD, {"posts": len(posts), "records": len(records), "partitions": len(counts)})


def placement(posts: Collection[str], records: Sequence[Record]) -> int:
    places = {key: {record.partition for record in records if record.key == key} for key in posts}
    if not all(places.values()):
        raise CliError(f"not all posts reached {TOPIC}; look at the log of the article worker")
    if any(len(partitions) > 1 for partitions in places.values()):
        return COPIED
    return SPREAD if len(set.union(*places.values())) > 1 else INTO_ONE


ALL_IN_ORDER, IN_ORDER_PER_POST, NO_ORDER = range(3)
Like = tuple[str, int]  # The post's id, and its number of likes after this one.


def likes_in_turn(drill: Drill) -> Outcome:
    """Like two posts alternately, and compare the order of the writes with the order in which a consumer reads them."""
    people = drill.people(LIKERS)
    with drill.tail(TOPIC) as tail:
        posts = _in_different_partitions(tail, people.post)
        starts = drill.view.ends(TOPIC)
        for liker in people.ids:
            for article_id in posts:
                people.board.like(article_id, liker, liked=True)
        drill.report(texts.LIKES_TAKEN, count=LIKERS * len(posts))
        tail.of(posts, len(posts) * (1 + LIKERS))
    written = [(article_id, number) for number in range(1, LIKERS + 1) for article_id in posts]
    # A second consumer starts when all likes are in the log.
    with drill.tail_from(starts) as again:
        read = [(record.key, int(record.event["data"]["like_count"])) for record in again.of(posts, len(written))]
    names = dict(zip(posts, "AB", strict=True))
    answer = order_of(written, read)
    orders = {"order_written": written, "order": read}
    facts = {name: " ".join(f"{names[key]}{number}" for key, number in likes) for name, likes in orders.items()}
    # Total order may happen by chance, so only disorder within one post's partition contradicts the lesson.
    return Outcome(answer, answer != NO_ORDER, facts)


def _in_different_partitions(tail: Tail, post: Callable[[], str]) -> tuple[str, str]:
    """Write posts until two are in different partitions, and return their ids."""
    first = tail.of({post()}, 1)
    for _ in range(ROUNDS_MAX):
        other = tail.of({post()}, 1)
        if first and other and first[0].partition != other[0].partition:
            return first[0].key, other[0].key
    raise CliError(f"{ROUNDS_MAX} posts are in one partition, or did not reach {TOPIC}")


def order_of(written: Sequence[Like], read: Sequence[Like]) -> int:
    if sorted(written) != sorted(read):
        raise CliError(f"{len(written)} likes were written, and {len(read)} read")
    if written == read:
        return ALL_IN_ORDER
    per_post = all([like for like in read if like[0] == key] == [like for like in written if like[0] == key] for key, _ in read)
    return IN_ORDER_PER_POST if per_post else NO_ORDER


OFFSET_IS_FREE, RECORD_STAYS, RECORDS_MOVE_UP = range(3)  # What becomes of a deleted post's first record and its offset.


def deleted_post(drill: Drill) -> Outcome:
    """Write a post, change it, delete it, and read the partition again from the first of these records on."""
    people = drill.people()
    with drill.tail(TOPIC) as tail:
        article_id = people.post()
        people.board.update_article(article_id, {"content": TITLE}, people.ids[0])
        before = tail.of({article_id}, 2)
        people.board.delete_article(article_id, people.ids[0])
        written = tail.of({article_id}, 3)
    for record in written:
        drill.report(texts.RECORD, record=record, type=record.event["type"])
    if len(before) < 2 or len(written) < 3:
        raise CliError(f"not every change of the post reached {TOPIC}; look at the log of the article worker")
    created, changed, deleted = written
    with drill.tail_from({created.place: created.offset}) as again:
        now = again.of({article_id}, 3)
    answer = after_deletion(created, changed, now)
    if answer == RECORD_STAYS:
        drill.report(texts.STILL_THERE, record=created)
    facts = {"created_at": created.offset, "changed_at": changed.offset, "deleted_at": deleted.offset}
    return Outcome(answer, answer == RECORD_STAYS, facts)


def after_deletion(created: Record, changed: Record, now: Sequence[Record]) -> int:
    """`now` has the post's records as they are read after the deletion."""
    at_offset = next((record.value for record in now if record.offset == created.offset), None)
    if at_offset == created.value:
        return RECORD_STAYS
    return RECORDS_MOVE_UP if at_offset == changed.value else OFFSET_IS_FREE
