"""Drills (failure experiments) that stop or kill the consumer of the service `popular`, and observe where it resumes.

Each drill has a multiple-choice question in `board_lessons.drills`; the `range(3)` constants above it index the answers. It
returns `Outcome(answer or None, whether the lesson's claim held, measurements)`. `drill.held` stops a process during a block,
`People` are simulated users, a `Tail` reads a topic without a group (`tail.of(keys, n)` waits for n records with these keys), and
a `Place` is a (topic, partition). `drill.view` polls the cluster. Posts are keyed by their id; "taken" means accepted.
"""

import signal
import statistics
from collections.abc import Collection, Mapping, Sequence

from board_lessons.events import Event, Kind, Lane, Role
from confluent_kafka import OFFSET_STORED

from board_cli.drills import labels, observers, texts
from board_cli.drills.drill import BACK_SECONDS, SHORT_SECONDS, TOPIC, Drill, Outcome
from board_cli.drills.people import People
from board_cli.drills.process_log import ProcessLog
from board_cli.drills.step_events import ARTICLE, partition_lane
from board_cli.drills.tail import Place, Record, Tail
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.api import NoResponse, Refused
from board_cli.waiting import attempts, wait_until

GROUP, OTHER_GROUP = "popular", "read-view"
WORKER = f"{GROUP} worker"
POSTS = 5
TRIES_MAX = 50  # At most this many posts per partition are written in order to reach every partition.
POLL_SECONDS = 0.1
# A group counts as slower if its median delay exceeds its earlier maximum times SLOWER_FACTOR, plus SLOWER_SECONDS.
SLOWER_FACTOR, SLOWER_SECONDS = 2.0, 1.0

REFUSED, NEVER_READ, READ_LATER = range(3)  # What becomes of the posts that are written while the consumer is stopped.


def popular_stops(drill: Drill) -> Outcome:
    people = drill.people()
    _draw_owners(drill, GROUP)
    with drill.tail(TOPIC) as tail, drill.held(WORKER):
        log = drill.log_of(WORKER)
        posts, refused = _post(people)
        drill.report(texts.POSTS_TAKEN, taken=len(posts), refused=refused)
        drill.picture.draw(Event(ARTICLE, Kind.WRITE, labels.filled(labels.POSTS, count=len(posts))))
        records = tail.of(posts, len(posts))
        drill.picture.draw(Event(Lane(Role.TOPIC, TOPIC), Kind.RECORD, labels.filled(labels.RECORDS, count=len(records))))
        lag = drill.view.known_lag(GROUP)
        drill.report(texts.GROUP_LAG, group=GROUP, lag=lag)
    if len(records) < len(posts):
        raise CliError(f"{len(posts) - len(records)} posts did not reach {TOPIC}; look at the log of the article worker")
    resume_at = _wait_for_offsets(log, {record.place for record in records})
    read_count = _wait_until_read(drill, [record for record in records if resume_at[record.place] <= record.offset])
    drill.report(texts.GROUP_HAS_READ_POSTS, group=GROUP, count=read_count)
    answer = after_stop(taken=len(posts), refused=refused, read=read_count)
    return Outcome(answer, answer == READ_LATER, {"taken": len(posts), "refused": refused, "lag": lag, "read_later": read_count})


def _draw_owners(drill: Drill, *groups: str) -> None:
    """Begin a timeline with a lane for each group, which shows the partitions of its consumer."""
    drill.picture.follow(*(observers.owners(drill.picture, group, TOPIC) for group in groups), chart=labels.OWNERS)
    drill.view.snapshot()


def _post(people: People) -> tuple[set[str], int]:
    """Write POSTS posts. Return the ids of the accepted ones, and the number of failures."""
    posts: set[str] = set()
    refused = 0
    for _ in range(POSTS):
        try:
            posts.add(people.post())
        except (Refused, NoResponse):
            refused += 1
    return posts, refused


def after_stop(*, taken: int, refused: int, read: int) -> int:
    if refused:
        return REFUSED
    return READ_LATER if read == taken else NEVER_READ


def _wait_until_read(drill: Drill, records: Sequence[Record]) -> int:
    """Wait until the group has committed offsets beyond these records, and return how many it has passed by the timeout."""
    backlog = list(records)
    for _ in attempts(BACK_SECONDS, POLL_SECONDS):
        backlog = [record for record in backlog if GROUP not in drill.view.readers_of(record.place, record.offset)]
        if not backlog:
            break
    return len(records) - len(backlog)


def _wait_for_offsets(log: ProcessLog, places: Collection[Place]) -> Mapping[Place, int]:
    """Return the offsets at which the worker's log says it resumed. That may take until a killed member's session expires."""
    if not wait_until(lambda: set(places) <= log.first_offsets().keys(), BACK_SECONDS, POLL_SECONDS):
        raise CliError(f"{GROUP} did not get its partitions back within {BACK_SECONDS:.0f} s; see {PROGRAM} groups")
    return log.first_offsets()


BEGINNING, WHERE_IT_WAS, END = range(3)  # Where in a partition the consumer resumes after it was killed.


def popular_is_killed(drill: Drill) -> Outcome:
    """Write to each partition before and after killing the consumer, so that its offset is neither the start nor the end.

    `popular` resumes from offsets in its own store. So a new consumer (the newcomer) checks the offsets that Kafka has kept.
    """
    people, ends = drill.people(), drill.view.ends(TOPIC)
    places = sorted(ends)
    _draw_owners(drill, GROUP)
    with drill.tail_from(ends) as tail:
        old_records = _post_into(drill, people, tail, places)
        if _wait_until_read(drill, list(old_records.values())) < len(old_records):
            raise CliError(f"{GROUP} did not read new posts, before anything was killed; see {PROGRAM} groups")
        with drill.held(WORKER, signal.SIGKILL):
            log = drill.log_of(WORKER)
            new_records = _post_into(drill, people, tail, places)
            committed = {place: drill.view.committed(GROUP, place) for place in places}
            ends = drill.view.ends(TOPIC)
            for place in places:
                drill.report(texts.GROUP_STANDS, group=GROUP, partition=_name(place), committed=committed[place], end=ends[place])
            newcomer = _where_a_newcomer_begins(drill, places)
    starts = _wait_for_offsets(log, places)
    for place in places:
        drill.report(texts.GROUP_CONTINUES, group=GROUP, partition=_name(place), offset=starts[place])
    answers = {after_kill(committed=committed[place], missed=new_records[place].offset, began=starts[place]) for place in places}
    answer = answers.pop() if len(answers) == 1 else None  # No answer fits if the partitions disagree.
    # The newcomer must begin after the record that was read before the kill, and must not skip the first one after the kill.
    is_kept = all(old_records[place].offset < newcomer.get(place, -1) <= new_records[place].offset for place in places)
    offsets = {"committed": committed, "end": ends, "continued_at": starts, "newcomer_at": newcomer}
    facts = {name: "/".join(str(by_place.get(place, "–")) for place in places) for name, by_place in offsets.items()}
    return Outcome(answer, answer == WHERE_IT_WAS and is_kept, facts)


def _name(place: Place) -> str:
    return f"{place[0]}-{place[1]}"


def _post_into(drill: Drill, people: People, tail: Tail, places: Collection[Place]) -> dict[Place, Record]:
    """Post until every partition has a new record, and return the first record of each."""
    first_records: dict[Place, Record] = {}
    last_offsets: dict[Place, int] = {}
    for _ in range(TRIES_MAX * len(places)):
        records = tail.of({people.post()}, 1)
        if not records:
            break
        first_records.setdefault(records[0].place, records[0])
        last_offsets[records[0].place] = records[0].offset
        if len(first_records) == len(places):
            for place, record in first_records.items():
                offsets = "–".join(map(str, sorted({record.offset, last_offsets[place]})))
                drill.picture.draw(Event(partition_lane(*place), Kind.RECORD, labels.filled(labels.POSTS_AT, offsets=offsets)))
            return first_records
    raise CliError(f"posts did not reach every partition of {TOPIC}; look at the log of the article worker")


def _where_a_newcomer_begins(drill: Drill, places: Collection[Place]) -> dict[Place, int]:
    """Return the first offsets that a new consumer reads if it knows only the group's name."""
    with Tail(drill.layout.bootstrap_servers, dict.fromkeys(places, OFFSET_STORED), GROUP) as tail:
        tail.read_to_the_end(SHORT_SECONDS)
    first_offsets = {record.place: record.offset for record in reversed(tail.records)}  # The earliest offset wins.
    for place, offset in sorted(first_offsets.items()):
        drill.report(texts.NEWCOMER_BEGINS, partition=_name(place), offset=offset)
    return first_offsets


def after_kill(*, committed: int, missed: int, began: int) -> int | None:
    """Choose the answer from `began`, the offset at which reading resumed. `missed`: the first offset written after the kill."""
    if began == 0:
        return BEGINNING
    if began < committed:  # Committed records are read again, which no answer describes.
        return None
    return WHERE_IT_WAS if began <= missed else END


STOPS_TOO, GETS_SLOWER, CONTINUES = range(3)  # What one group does while another group is stopped.


def one_group_stops(drill: Drill) -> Outcome:
    """Compare how long posts take until read-view shows them, before and while the other group is stopped."""
    people = drill.people()
    _draw_owners(drill, GROUP, OTHER_GROUP)
    delays_before = _seconds_until_shown(people)
    _draw_posts(drill, delays_before)
    with drill.held(WORKER):
        delays_during = _seconds_until_shown(people)
        _draw_posts(drill, delays_during)
        lags = {group: drill.view.known_lag(group) for group in (GROUP, OTHER_GROUP)}
        for group, lag in lags.items():
            drill.report(texts.GROUP_LAG, group=group, lag=lag)
    if None in delays_before:
        raise CliError(f"{OTHER_GROUP} did not show a post within {SHORT_SECONDS:.0f} s, before anything was stopped")
    answer = effect(delays_before, delays_during)
    delays = [seconds for seconds in delays_during if seconds is not None]
    if delays:
        drill.report(texts.SHOWN_MEANWHILE, group=OTHER_GROUP, count=len(delays), seconds=statistics.median(delays))
    holds = answer == CONTINUES and lags[GROUP] >= POSTS  # What one group has read must still be there for the other.
    return Outcome(answer, holds, {"posts": POSTS, "shown": len(delays), "lag": lags[GROUP]})


def _seconds_until_shown(people: People) -> list[float | None]:
    return [people.seconds_until_shown(people.post(), SHORT_SECONDS) for _ in range(POSTS)]


def _draw_posts(drill: Drill, delays: Sequence[float | None]) -> None:
    shown = sum(delay is not None for delay in delays)
    drill.picture.draw(
        Event(ARTICLE, Kind.WRITE, labels.filled(labels.POSTS, count=len(delays))),
        Event(Lane(Role.GROUP, OTHER_GROUP), Kind.READ, labels.filled(labels.POSTS, count=shown)),
    )


def effect(before: Sequence[float | None], meanwhile: Sequence[float | None]) -> int:
    """Compare the seconds until each post became visible. None stands for a post that never did."""
    if None in meanwhile:
        return STOPS_TOO
    longest_before = max(delay or 0.0 for delay in before)
    median_during = statistics.median(delay or 0.0 for delay in meanwhile)
    return GETS_SLOWER if median_during > longest_before * SLOWER_FACTOR + SLOWER_SECONDS else CONTINUES
