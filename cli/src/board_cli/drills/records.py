"""Drills (experiments) that write posts, comments and likes, and find their records, which are keyed by the post's id.

Each drill settles a quiz question of `board_lessons.drills`, and returns `Outcome(answer, whether the lesson's statement holds,
measurements)`. The answer is one of the indexes defined above the drill. `drill.tail` consumes topics from their present end, and
`tail.of(keys, n)` waits for n records with these keys. `drill.linger` pauses for a user who is watching. Posts are articles.
"""

import time
from collections import Counter
from collections.abc import Callable, Collection, Sequence

from board_lessons.events import Event, Kind, Lane, Role
from board_lessons.text import Text

from board_cli.drills import labels, texts
from board_cli.drills.drill import SHORT_SECONDS, TOPIC, Drill, Outcome
from board_cli.drills.people import TITLE
from board_cli.drills.step_events import ARTICLE, partition_lane, stored
from board_cli.drills.tail import Record, Tail
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.waiting import attempts

COMMENT_TOPIC = "comment-topic"
CONSUMER = Lane(Role.CONSUMER, "client")  # The drill's own consumer.
READER = "popular"  # The service that ranks popular posts.
POSTS = 6
LIKERS = 5
ROUNDS_MAX = 20  # Posts may land in one partition by chance, so a drill tries up to this many rounds.
SETTLE_SECONDS = 1.0  # Another record that the same request causes would arrive within this time.

CALLED, READ_DATABASE, READ_EVENT = range(3)  # How READER learns of a post: an HTTP call, the article database, or an event.


def one_post(drill: Drill) -> Outcome:
    """Follow a post to its consumers, and check that `popular` learned of it neither by HTTP nor from the database."""
    people, log = drill.people(), drill.log_of(READER)
    drill.picture.chart = labels.OFFSETS
    with drill.tail(TOPIC) as tail:
        began, began_at = time.monotonic(), time.time()  # Wall-clock time is needed to compare with the record's timestamp.
        drill.picture.draw(Event(ARTICLE, Kind.WRITE, labels.POST))
        article_id, request_id = people.post_with_request_id()
        drill.report(texts.POST_TAKEN, milliseconds=_milliseconds(began))
        records = tail.of({article_id}, 1)
    delays: dict[str, int] = {}  # Milliseconds until the record was sent to Kafka ("log"), and until each group committed it.
    if records:
        delays["log"] = max(0, round((records[0].written - began_at) * 1000))
        drill.report(texts.POST_IN_THE_LOG, record=records[0], milliseconds=delays["log"])
        delays |= _wait_for_readers(drill, records[0], began)
    was_called = request_id in log.new_text()  # A service that is called writes the id of the request to its log.
    has_database_open = any(drill.processes.uses_database(name, "article") for name in (READER, f"{READER} worker"))
    answer = way_of_learning(called=was_called, reads_database=has_database_open, has_read_event=READER in delays)
    return Outcome(answer, answer == READ_EVENT, {f"{name}_ms": milliseconds for name, milliseconds in delays.items()})


def way_of_learning(*, called: bool, reads_database: bool, has_read_event: bool) -> int:
    if called or reads_database:
        return CALLED if called else READ_DATABASE
    if not has_read_event:
        raise CliError(f"{READER} did not learn of the post within {SHORT_SECONDS:.0f} s; see {PROGRAM} groups")
    return READ_EVENT


def _wait_for_readers(drill: Drill, record: Record, began: float) -> dict[str, int]:
    """Return the milliseconds until each group has committed the record. Groups that time out are left out."""
    delays: dict[str, int] = {}
    for _ in attempts(SHORT_SECONDS, poll_seconds=0):
        for group in drill.view.readers_of(record.place, record.offset):
            if group not in delays:
                delays[group] = _milliseconds(began)
                drill.report(texts.GROUP_HAS_READ, group=group, milliseconds=delays[group])
        if len(delays) >= len(drill.view.groups):
            break
    return delays


def _milliseconds(began: float) -> int:
    return round((time.monotonic() - began) * 1000)


ARTICLE_TOPIC_GROWS, COMMENT_TOPIC_GROWS, BOTH_GROW = range(3)  # Which topics get a record for a new comment.


def one_comment(drill: Drill) -> Outcome:
    people = drill.people()
    topics = {topic: Lane(Role.TOPIC, topic) for topic in (TOPIC, COMMENT_TOPIC)}
    drill.picture.chart = labels.OFFSETS
    with drill.tail(*topics) as tail:
        drill.picture.draw(Event(ARTICLE, Kind.WRITE, labels.POST), *(Event(lane, Kind.WORKING) for lane in topics.values()))
        article_id = people.post()
        drill.picture.draw(*(stored(record, labels.POST, topics[record.topic]) for record in tail.of({article_id}, 1)))
        drill.report(texts.POST_TO_COMMENT_ON)
        drill.linger()
        drill.picture.draw(Event(Lane(Role.PRODUCER, "comment"), Kind.WRITE, labels.COMMENT))
        people.board.create_comment(article_id, TITLE, people.ids[0])
        drill.report(texts.COMMENT_TAKEN)
        tail.of({article_id}, 2)  # The post's record and the comment's.
        tail.read(SETTLE_SECONDS)
    records = tail.of({article_id})[1:]  # The first record is the post's own creation.
    for record in records:
        drill.report(texts.RECORD, record=record, type=record.event["type"])
        drill.picture.draw(stored(record, labels.COMMENT, topics[record.topic]))
    drill.linger()
    answer = grown({record.topic for record in records})
    counts = Counter(record.topic for record in records)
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
    ends = drill.view.ends(TOPIC)
    drill.picture.chart = labels.OFFSETS
    drill.picture.draw(*(Event(partition_lane(*place), Kind.WORKING) for place in ends))
    with drill.tail_from(ends) as tail:
        for _ in range(ROUNDS_MAX):
            posts |= {people.post() for _ in range(POSTS)}
            records = tail.of(posts, len(posts))
            if len({record.partition for record in records}) > 1:
                break
        tail.read(SETTLE_SECONDS)
    records = tail.of(posts)
    for number, post in enumerate(sorted(posts, key=int), start=1):  # Ids grow with time.
        label = labels.filled(labels.NUMBERED_POST, number=number)
        drill.picture.draw(*(event for record in records if record.key == post for event in _sent(record, label)))
    counts = Counter(record.partition for record in records)
    for partition, count in sorted(counts.items()):
        drill.report(texts.POSTS_IN_PARTITION, partition=f"{TOPIC}-{partition}", count=count)
    drill.linger()
    answer = placement(posts, records)
    return Outcome(answer, answer == SPREAD, {"posts": len(posts), "records": len(records), "partitions": len(counts)})


def _sent(record: Record, label: Text) -> tuple[Event, Event]:
    """Return the marks of the article service's write, and of its record."""
    return Event(ARTICLE, Kind.WRITE, label, at=record.written), stored(record, label)


def placement(posts: Collection[str], records: Sequence[Record]) -> int:
    by_post = {key: {record.partition for record in records if record.key == key} for key in posts}
    if not all(by_post.values()):
        raise CliError(f"not all posts reached {TOPIC}; look at the log of the article worker")
    if any(len(partitions) > 1 for partitions in by_post.values()):
        return COPIED
    return SPREAD if len(set.union(*by_post.values())) > 1 else INTO_ONE


ALL_IN_ORDER, IN_ORDER_PER_POST, NO_ORDER = range(3)  # How far a consumer reads likes in the order of their writing.
Like = tuple[str, int]  # The post's id, and its number of likes after this one.


def likes_in_turn(drill: Drill) -> Outcome:
    """Like two posts alternately, and compare the order of the writes with the order in which a consumer reads them."""
    people = drill.people(LIKERS)
    drill.picture.chart = labels.LIKES
    with drill.tail(TOPIC) as tail:
        posts = _in_different_partitions(tail, people.post)
        starts = drill.view.ends(TOPIC)
        names = dict(zip(posts, "AB", strict=True))  # The report writes "A1 B1 A2": the post, and the number of its like.
        for number, liker in enumerate(people.ids, start=1):
            for article_id in posts:
                drill.picture.draw(Event(ARTICLE, Kind.WRITE, labels.plain(f"{names[article_id]}{number}")))
                people.board.like(article_id, liker, liked=True)
        drill.report(texts.LIKES_TAKEN, count=LIKERS * len(posts))
        tail.of(posts, len(posts) * (1 + LIKERS))  # Each post has a record for its creation, and one for each like.
    likes_written = [(article_id, number) for number in range(1, LIKERS + 1) for article_id in posts]
    # A second consumer reads the complete log, because the first one gets each like as it arrives and so shows the write order.
    with drill.tail_from(starts) as reader:
        records = reader.of(posts, len(likes_written))
    likes_read = [(record.key, int(record.event["data"]["like_count"])) for record in records]
    marks = [labels.plain(f"{names[key]}{number}") for key, number in likes_read]
    drill.picture.draw(*map(stored, records, marks))
    drill.picture.draw(*(Event(CONSUMER, Kind.READ, mark) for mark in marks))
    answer = order_of(likes_written, likes_read)
    orders = {"order_written": likes_written, "order": likes_read}
    facts = {name: " ".join(f"{names[key]}{number}" for key, number in likes) for name, likes in orders.items()}
    # Total order may happen by chance, so only disorder within one post's partition contradicts the lesson.
    return Outcome(answer, answer != NO_ORDER, facts)


def _in_different_partitions(tail: Tail, post: Callable[[], str]) -> tuple[str, str]:
    """Write posts until two are in different partitions, and return their ids."""
    first_records = tail.of({post()}, 1)
    for _ in range(ROUNDS_MAX):
        next_records = tail.of({post()}, 1)
        if first_records and next_records and first_records[0].partition != next_records[0].partition:
            return first_records[0].key, next_records[0].key
    raise CliError(f"{ROUNDS_MAX} posts are in one partition, or did not reach {TOPIC}")


def order_of(written: Sequence[Like], read: Sequence[Like]) -> int:
    if sorted(written) != sorted(read):
        raise CliError(f"{len(written)} likes were written, and {len(read)} read")
    if written == read:
        return ALL_IN_ORDER
    is_ordered_per_post = all(_likes_of(post_id, read) == _likes_of(post_id, written) for post_id, _ in read)
    return IN_ORDER_PER_POST if is_ordered_per_post else NO_ORDER


def _likes_of(post_id: str, likes: Sequence[Like]) -> list[int]:
    return [number for key, number in likes if key == post_id]


OFFSET_IS_FREE, RECORD_STAYS, RECORDS_MOVE_UP = range(3)  # What becomes of a deleted post's first record and its offset.


def deleted_post(drill: Drill) -> Outcome:
    """Write a post, change it, delete it, and read the partition again from the first of these records on."""
    people = drill.people()
    with drill.tail(TOPIC) as tail:
        article_id = people.post()
        people.board.update_article(article_id, {"content": TITLE}, people.ids[0])
        early_records = tail.of({article_id}, 2)
        people.board.delete_article(article_id, people.ids[0])
        records = tail.of({article_id}, 3)
    for record in records:
        drill.report(texts.RECORD, record=record, type=record.event["type"])
    if len(early_records) < 2 or len(records) < 3:
        raise CliError(f"not every change of the post reached {TOPIC}; look at the log of the article worker")
    created, changed, deleted = records
    names = {created.offset: labels.CREATED, changed.offset: labels.EDITED, deleted.offset: labels.DELETED}
    drill.picture.chart = labels.OFFSETS
    drill.picture.draw(*(event for record in records for event in _sent(record, names[record.offset])))
    with drill.tail_from({created.place: created.offset}) as second_tail:
        reread_records = second_tail.of({article_id}, 3)
    for record in reread_records:
        label = names[record.offset] if record in records else labels.RECORD
        drill.picture.draw(Event(CONSUMER, Kind.READ, stored(record, label).label))
    answer = after_deletion(created, changed, reread_records)
    if answer == RECORD_STAYS:
        drill.report(texts.STILL_THERE, record=created)
    facts = {"created_at": created.offset, "changed_at": changed.offset, "deleted_at": deleted.offset}
    return Outcome(answer, answer == RECORD_STAYS, facts)


def after_deletion(created: Record, changed: Record, now: Sequence[Record]) -> int:
    """Choose the answer from what is at the offset of `created` after the deletion. `now` has the post's records, read again."""
    at_offset = next((record.value for record in now if record.offset == created.offset), None)
    if at_offset == created.value:
        return RECORD_STAYS
    return RECORDS_MOVE_UP if at_offset == changed.value else OFFSET_IS_FREE
