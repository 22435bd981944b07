"""Drills (failure experiments) that kill, suspend or restart brokers while simulated users post.

Each drill has a multiple-choice question in `board_lessons.drills`. The `range(3)` constants above a drill are the indexes of its
answers, and a pure function such as `after_death` picks one from the measurements, or None if none fits. A drill returns
`Outcome(answer, whether the lesson's claim held, measurements)`. `drill.settle` waits for recovery and counts lost posts.
`silence_seconds` is the longest delay from writing a post to seeing it, and `taken` counts the accepted posts.
"""

import time

from board_lessons.facts import say
from board_lessons.text import Text
from tinykraft_cluster.values import Cluster

from board_cli.drills import playground, texts
from board_cli.drills.direct import PARTITION, DirectWriting, has_enough_replicas
from board_cli.drills.drill import SHORT_SECONDS, TOPIC, Drill, Outcome
from board_cli.drills.posting import Posting
from board_cli.drills.view import has_left_isr
from board_cli.errors import CliError
from board_cli.installation import PROGRAM

GROUP = "read-view"
AWAY_SECONDS = 15.0  # A killed leader stays down until another broker has taken over, or for this long.
# A broker's session expires 9 s after its last heartbeat, which may be 2 s old. A delay this long means that posts waited for it.
STOPPED_SECONDS = 7.0
# How long to watch a partition without a leader. Waiting will not give it one, but this is long enough to see writes stop.
LEADERLESS_SECONDS = STOPPED_SECONDS + 2
# The timeout for a failover. The session of a hanging broker must expire first, and a busy controller may need more time.
SESSION_SECONDS = 40.0
NOTICED_SECONDS = 3.0  # Users notice a delay of this length.
NO_MAJORITY_SECONDS = 8.0
BUSY_WRITERS, BUSY_SECONDS = 8, 8.0
SLOW_RATE, FAST_RATE = 10.0, 50.0

STOPS, HARDLY_STOPS, LOSES = range(3)


def leader_dies(drill: Drill) -> Outcome:
    if drill.replicas > 1:
        with drill.posting() as posting:
            return _kill_leader(drill, TOPIC, posting)
    # The board's own topics have three replicas, so records are written to another one.
    servers = drill.layout.bootstrap_servers
    topic = playground.ensure(servers, drill.replicas)
    with DirectWriting(servers, topic, drill.view.ends(topic)[topic, PARTITION]) as writing:
        return _kill_leader(drill, topic, writing)


def _kill_leader(drill: Drill, topic: str, writing: Posting | DirectWriting) -> Outcome:
    has_successor, leaders = _kill_and_watch(drill, topic, writing)
    facts = drill.settle(writing)
    answer = after_death(lost=facts["lost"] != 0, silence_seconds=writing.silence_seconds)
    return Outcome(answer, has_successor and answer != LOSES, {**leaders, **facts})


def _kill_and_watch(drill: Drill, topic: str, writing: Posting | DirectWriting) -> tuple[bool, dict[str, int]]:
    """Kill the partition's leader. Return whether another broker took over and accepted records, and the leaders' ids."""
    # A loss can be detected only if something was acknowledged before the kill.
    if not writing.wait_for_next(SESSION_SECONDS):
        raise CliError(f"nothing arrived within {SESSION_SECONDS:.0f} s, before anything was broken; see {PROGRAM} status")
    victim, place = drill.leader(topic), (topic, PARTITION)
    with drill.killed(victim):
        began = time.monotonic()

        def is_decided(snapshot: Cluster) -> bool:
            is_leaderless = place in snapshot.partitions and snapshot.partitions[place].leader is None
            return _is_led_by_others(snapshot, victim, topic) or (is_leaderless and time.monotonic() - began > LEADERLESS_SECONDS)

        snapshot = drill.view.poll_until(is_decided, AWAY_SECONDS)
        if snapshot is None or not _is_led_by_others(snapshot, victim, topic):
            seconds = AWAY_SECONDS if snapshot is None else LEADERLESS_SECONDS
            drill.report(texts.NO_SUCCESSOR, partition=f"{topic}-{PARTITION}", seconds=seconds)
            return False, {"old_leader": victim}
        successor = snapshot.partitions[place].leader
        assert successor is not None
        end = drill.view.ends(topic)[place]

        def has_grown(snapshot: Cluster) -> bool:
            return place in snapshot.partitions and (snapshot.partitions[place].log_end or 0) > end

        grows = drill.view.poll_until(has_grown, SESSION_SECONDS) is not None
        if grows:
            drill.report(texts.SUCCESSOR_WRITES, partition=f"{topic}-{PARTITION}")
        return grows, {"old_leader": victim, "new_leader": successor}


def after_death(*, lost: bool, silence_seconds: float) -> int:
    if lost:
        return LOSES
    return STOPS if silence_seconds > STOPPED_SECONDS else HARDLY_STOPS


def _is_led_by_others(snapshot: Cluster, broker_id: int, topic: str) -> bool:
    leaders = {partition.leader for partition in snapshot.partitions.values() if partition.topic == topic}
    return bool(leaders) and not {None, broker_id} & leaders


UNTIL_IT_IS_BACK, UNTIL_IT_HAS_LEFT, NOT_NOTICED = range(3)


def follower_falls_behind(drill: Drill) -> Outcome:
    with drill.posting() as posting:
        follower = drill.follower()
        with drill.suspended(follower):
            left = drill.view.poll_until(lambda snapshot: has_left_isr(snapshot, follower), SESSION_SECONDS) is not None
            flows = left and posting.wait_for_next(SHORT_SECONDS)
        facts = drill.settle(posting)
    answer = while_follower_hangs(refused=posting.refused, silence_seconds=posting.silence_seconds, flows=flows)
    return Outcome(answer, answer == UNTIL_IT_HAS_LEFT, facts)


def while_follower_hangs(*, refused: int, silence_seconds: float, flows: bool) -> int | None:
    """`flows` is whether events were delivered again while the follower was still suspended."""
    if refused:
        return UNTIL_IT_IS_BACK
    if silence_seconds < NOTICED_SECONDS:
        return NOT_NOTICED
    return UNTIL_IT_HAS_LEFT if flows else None


POSTS_REFUSED, EVENTS_WAIT, POSTS_LOST = range(3)


def no_majority(drill: Drill) -> Outcome:
    minimum_decides, by_minimum = _try_minimum(drill)
    drill.in_sync()
    drill.report(texts.TWO_HANG)
    first, second, *_ = drill.layout.membership.controllers
    with drill.posting() as posting:
        with drill.suspended(first, second):
            # Posts from before may still arrive.
            began = time.monotonic()
            drill.view.poll_until(lambda snapshot: False, NO_MAJORITY_SECONDS)  # Only waits, and reports changes meanwhile.
            shown, waited = posting.newest_shown > began, posting.waiting  # `waited`: the posts that are not visible yet.
            drill.report(texts.EVENTS_WAIT, count=waited)
        facts = drill.settle(posting)
    answer = without_majority(refused=posting.refused, lost=facts["lost"] != 0, shown=shown, waited=waited)
    return Outcome(answer, answer == EVENTS_WAIT and minimum_decides, {**by_minimum, "waited": waited, **facts})


def _try_minimum(drill: Drill) -> tuple[bool, dict[str, str]]:
    """Write with one broker down. Return whether min.insync.replicas=2 accepted the write and 3 rejected it, and both results.

    Suspending two brokers cannot show this: without a majority of the controllers no ISR shrinks, so acks=all just waits.
    """
    servers = drill.layout.bootstrap_servers
    topics = {2: playground.ensure(servers, drill.replicas), 3: playground.ensure_strict(servers)}
    away = drill.follower(topics[3])
    drill.report(texts.ONE_IS_AWAY)
    with drill.killed(away):
        snapshot = drill.view.watch(
            lambda snapshot: has_left_isr(snapshot, away), SESSION_SECONDS, f"broker {away} has left the ISR"
        )
        others = ",".join(f"{broker.host}:{broker.port}" for broker in snapshot.brokers.values() if broker.node_id != away)
        taken = {minimum: has_enough_replicas(others, topic) for minimum, topic in topics.items()}
        facts = {f"minimum_{minimum}": "OK" if taken[minimum] else "NOT_ENOUGH_REPLICAS" for minimum in (3, 2)}
        for name, value in facts.items():
            drill.report(Text(say(name, value, "ko"), say(name, value, "en")))
    return taken[2] and not taken[3], facts


def without_majority(*, refused: int, lost: bool, shown: bool, waited: int) -> int | None:
    """`shown` is whether a post that was written during the outage became visible before its end."""
    if refused or lost:
        return POSTS_REFUSED if refused else POSTS_LOST
    return EVENTS_WAIT if waited and not shown else None


CLUSTER_STOPS, OTHERS_ELECT, ALL_RESTART = range(3)


def controller_dies(drill: Drill) -> Outcome:
    before = drill.view.watch(lambda snapshot: snapshot.quorum is not None, SHORT_SECONDS, "a controller is active").quorum
    assert before is not None
    others = [drill.layout.broker_name(node) for node in drill.layout.broker_ids if node != before.leader]
    pids = [drill.pid_of(name) for name in others]

    def is_elected(snapshot: Cluster) -> bool:
        quorum = snapshot.quorum
        return quorum is not None and quorum.epoch > before.epoch and quorum.leader in drill.layout.broker_ids

    def has_been_removed(snapshot: Cluster) -> bool:
        return has_left_isr(snapshot, before.leader)

    with drill.posting() as posting:
        with drill.killed(before.leader):
            snapshot = drill.view.poll_until(is_elected, SHORT_SECONDS)
            # To change the state of the cluster, the two that are left must agree on a record.
            agree = snapshot is not None and drill.view.poll_until(has_been_removed, SESSION_SECONDS) is not None
        facts = drill.settle(posting)
    answer = after_controller(elected=snapshot is not None, restarted=[drill.pid_of(name) for name in others] != pids)
    after = snapshot.quorum if snapshot is not None else None
    if after is not None:
        facts |= {"before": before.leader, "after": after.leader, "epoch_before": before.epoch, "epoch_after": after.epoch}
    return Outcome(answer, answer == OTHERS_ELECT and agree, facts)


def after_controller(*, elected: bool, restarted: bool) -> int:
    if restarted:
        return ALL_RESTART
    return OTHERS_ELECT if elected else CLUSTER_STOPS


FROM_THE_BEGINNING, TAKEN_OVER, GROUP_STOPS = range(3)


def coordinator_dies(drill: Drill) -> Outcome:
    def is_taken_over(snapshot: Cluster) -> bool:
        return GROUP in snapshot.groups and snapshot.groups[GROUP].coordinator != victim

    with drill.posting() as posting:
        # On a new board the group has no offsets before these posts.
        known = drill.view.watch(
            lambda snapshot: _sum_of_offsets(snapshot) > 0, SHORT_SECONDS, f"the offsets of {GROUP} can be read"
        )
        victim, before = known.groups[GROUP].coordinator, _sum_of_offsets(known)
        with drill.killed(victim):
            snapshot = drill.view.poll_until(is_taken_over, SHORT_SECONDS)
            flows = snapshot is not None and posting.wait_for_next(SHORT_SECONDS)
        facts = drill.settle(posting)
    after = _sum_of_offsets(snapshot) if snapshot is not None else 0
    answer = after_coordinator(before=before, after=after, flows=flows)
    if snapshot is not None:
        drill.report(texts.COORDINATOR_CHANGED, group=GROUP, before=victim, after=snapshot.groups[GROUP].coordinator)
        facts |= {"before": victim, "after": snapshot.groups[GROUP].coordinator}
    return Outcome(answer, answer == TAKEN_OVER, facts)


def after_coordinator(*, before: int, after: int, flows: bool) -> int:
    """`before` and `after` are sums of committed offsets. `flows` is whether the group kept consuming without the broker."""
    if not flows:
        return GROUP_STOPS
    return FROM_THE_BEGINNING if after < before else TAKEN_OVER


def _sum_of_offsets(snapshot: Cluster) -> int:
    return sum(position.committed or 0 for position in snapshot.groups[GROUP].positions) if GROUP in snapshot.groups else 0


SILENT_EACH_TIME, HARDLY_NOTICED, SOME_REFUSED = range(3)


def rolling_restart(drill: Drill) -> Outcome:
    with drill.posting() as posting:
        for broker_id in drill.layout.broker_ids:
            drill.restart(broker_id)
        facts = drill.settle(posting)
    answer = during_restarts(refused=posting.refused, silence_seconds=posting.silence_seconds)
    return Outcome(answer, answer == HARDLY_NOTICED and not facts["lost"], facts)


def during_restarts(*, refused: int, silence_seconds: float) -> int:
    if refused:
        return SOME_REFUSED
    return SILENT_EACH_TIME if silence_seconds > STOPPED_SECONDS else HARDLY_NOTICED


BELOW_10, FROM_10_TO_50, ABOVE_50 = range(3)


def busy_and_broken(drill: Drill) -> Outcome:
    with drill.posting(BUSY_WRITERS, interval_seconds=0.0) as posting:
        began = time.monotonic()
        has_successor, _leaders = _kill_and_watch(drill, TOPIC, posting)
        drill.view.poll_until(lambda snapshot: time.monotonic() - began > BUSY_SECONDS, BUSY_SECONDS)
        posting.stop()
        rate = posting.taken / (time.monotonic() - began)
        drill.report(texts.RATE, rate=rate)
        facts = drill.settle(posting)
    holds = has_successor and not posting.refused and not facts["lost"]
    return Outcome(speed(rate), holds, facts | {"posts_per_second": round(rate, 1)})


def speed(rate: float) -> int:
    if rate < SLOW_RATE:
        return BELOW_10
    return FROM_10_TO_50 if rate <= FAST_RATE else ABOVE_50
