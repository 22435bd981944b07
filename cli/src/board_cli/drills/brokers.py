"""Drills (failure experiments) that kill, suspend or restart brokers while simulated users post.

Each drill has a multiple-choice question in `board_lessons.drills`. The `range(3)` constants above a drill are the indexes of its
answers, and a pure function such as `after_death` picks one from the measurements, or None if none fits. A drill returns
`Outcome(answer, whether the lesson's claim held, measurements)`. `drill.settle` waits for recovery and counts lost posts.
`silence_seconds` is the longest delay from writing a post to seeing it, and `taken` counts the accepted posts. `drill.view` polls
the cluster: on timeout, its `poll_until` returns None and its `watch` raises. `playground` creates topics for experiments.
"""

import time

from board_lessons.events import Event, Kind
from board_lessons.facts import say
from board_lessons.text import Text
from tinykraft_cluster.values import Cluster

from board_cli.drills import labels, observers, playground, texts
from board_cli.drills.direct import PARTITION, DirectWriting, has_enough_replicas
from board_cli.drills.drill import SHORT_SECONDS, TOPIC, Drill, Outcome
from board_cli.drills.posting import Posting
from board_cli.drills.step_events import CLIENT
from board_cli.drills.view import has_left_isr
from board_cli.errors import CliError
from board_cli.installation import PROGRAM

GROUP = "read-view"  # The consumer group of the service that lists the posts.
AWAY_SECONDS = 15.0  # A killed leader stays down until another broker has taken over, or for this long.
# A broker's session expires 9 s after its last heartbeat, which may be 2 s old. A delay this long means that posts waited for it.
STOPPED_SECONDS = 7.0
# How long to watch a partition without a leader. Waiting will not give it one, but this is long enough to see writes stop.
LEADERLESS_SECONDS = STOPPED_SECONDS + 2
# The timeout for a failover. The session of a hanging broker must expire first, and a busy controller may need more time.
SESSION_SECONDS = 40.0
NOTICED_SECONDS = 3.0  # Users notice a delay of this length.
NO_MAJORITY_SECONDS = 8.0  # How long two of the three controllers stay suspended.
BUSY_WRITERS, BUSY_SECONDS = 8, 8.0  # The number of users, and the least duration, of `busy_and_broken`.
SLOW_RATE, FAST_RATE = 10.0, 50.0  # Posts per second.

STOPS, HARDLY_STOPS, LOSES = range(3)  # When a leader dies, writes stop for long, hardly stop, or are lost.


def leader_dies(drill: Drill) -> Outcome:
    if drill.replicas > 1:
        drill.draw_roles(TOPIC)
        with drill.posting() as posting:
            return _kill_leader(drill, TOPIC, posting)
    # One replica was asked for. The board's topics have three, so the drill writes directly to a topic that has only one.
    servers = drill.layout.bootstrap_servers
    topic = playground.ensure(servers, drill.replicas)
    drill.draw_roles(topic)
    with DirectWriting(servers, topic, drill.view.ends(topic)[topic, PARTITION]) as writing:
        drill.picture.count(*writing.counters())
        return _kill_leader(drill, topic, writing)


def _kill_leader(drill: Drill, topic: str, writing: Posting | DirectWriting) -> Outcome:
    has_successor, leaders = _kill_and_watch(drill, topic, writing)
    facts = drill.settle(writing)
    answer = after_death(lost=facts["lost"] != 0, silence_seconds=writing.silence_seconds)
    return Outcome(answer, has_successor and answer != LOSES, {**leaders, **facts})


def _kill_and_watch(drill: Drill, topic: str, writing: Posting | DirectWriting) -> tuple[bool, dict[str, int]]:
    """Kill the partition's leader. Return whether another broker took over and accepted records, and the leaders' ids."""
    if not writing.wait_for_next(SESSION_SECONDS):  # A loss can be detected only if something was acknowledged before the kill.
        raise CliError(f"nothing arrived within {SESSION_SECONDS:.0f} s, before anything was broken; see {PROGRAM} status")
    victim, partition_key = drill.leader(topic), (topic, PARTITION)
    with drill.killed(victim):
        began = time.monotonic()

        def is_decided(snapshot: Cluster) -> bool:
            is_leaderless = partition_key in snapshot.partitions and snapshot.partitions[partition_key].leader is None
            return _is_led_by_others(snapshot, victim, topic) or (is_leaderless and time.monotonic() - began > LEADERLESS_SECONDS)

        snapshot = drill.view.poll_until(is_decided, AWAY_SECONDS)
        if snapshot is None or not _is_led_by_others(snapshot, victim, topic):
            seconds = AWAY_SECONDS if snapshot is None else LEADERLESS_SECONDS
            drill.report(texts.NO_SUCCESSOR, partition=f"{topic}-{PARTITION}", seconds=seconds)
            return False, {"old_leader": victim}
        successor = snapshot.partitions[partition_key].leader
        assert successor is not None
        end = drill.view.ends(topic)[partition_key]

        def has_grown(snapshot: Cluster) -> bool:
            return partition_key in snapshot.partitions and (snapshot.partitions[partition_key].log_end or 0) > end

        has_new_records = drill.view.poll_until(has_grown, SESSION_SECONDS) is not None
        if has_new_records:
            drill.report(texts.SUCCESSOR_WRITES, partition=f"{topic}-{PARTITION}")
        return has_new_records, {"old_leader": victim, "new_leader": successor}


def after_death(*, lost: bool, silence_seconds: float) -> int:
    if lost:
        return LOSES
    return STOPS if silence_seconds > STOPPED_SECONDS else HARDLY_STOPS


def _is_led_by_others(snapshot: Cluster, broker_id: int, topic: str) -> bool:
    leaders = {partition.leader for partition in snapshot.partitions.values() if partition.topic == topic}
    return bool(leaders) and None not in leaders and broker_id not in leaders


UNTIL_IT_IS_BACK, UNTIL_IT_HAS_LEFT, NOT_NOTICED = range(3)  # How long a hanging follower blocks posts; LEFT: left the ISR.


def follower_falls_behind(drill: Drill) -> Outcome:
    drill.draw_roles(TOPIC)
    with drill.posting() as posting:
        follower = drill.follower()
        with drill.suspended(follower):
            has_left = drill.view.poll_until(lambda snapshot: has_left_isr(snapshot, follower), SESSION_SECONDS) is not None
            posts_arrive = has_left and posting.wait_for_next(SHORT_SECONDS)
        facts = drill.settle(posting)
    answer = while_follower_hangs(refused=posting.refused, silence_seconds=posting.silence_seconds, flows=posts_arrive)
    return Outcome(answer, answer == UNTIL_IT_HAS_LEFT, facts)


def while_follower_hangs(*, refused: int, silence_seconds: float, flows: bool) -> int | None:
    """`flows` is whether events were delivered again while the follower was still suspended."""
    if refused:
        return UNTIL_IT_IS_BACK
    if silence_seconds < NOTICED_SECONDS:
        return NOT_NOTICED
    return UNTIL_IT_HAS_LEFT if flows else None


POSTS_REFUSED, EVENTS_WAIT, POSTS_LOST = range(3)  # What happens to new posts while the quorum has no majority.


def no_majority(drill: Drill) -> Outcome:
    """Show the effect of min.insync.replicas with one broker down, then let users post while two controllers hang."""
    minimum_holds, minimum_facts = _try_minimum(drill)
    drill.in_sync()
    drill.report(texts.TWO_HANG)
    drill.draw_roles(TOPIC)
    first, second, *_ = drill.layout.membership.controllers
    with drill.posting() as posting:
        with drill.suspended(first, second):
            began = time.monotonic()  # Only later posts count, because earlier ones may still become visible.
            drill.view.poll_until(lambda snapshot: False, NO_MAJORITY_SECONDS)  # Only waits, and reports changes meanwhile.
            is_new_post_shown = posting.newest_shown > began
            invisible_count = posting.waiting
            drill.report(texts.EVENTS_WAIT, count=invisible_count)
        facts = drill.settle(posting)
    answer = without_majority(refused=posting.refused, lost=facts["lost"] != 0, shown=is_new_post_shown, waited=invisible_count)
    return Outcome(answer, answer == EVENTS_WAIT and minimum_holds, {**minimum_facts, "waited": invisible_count, **facts})


def _try_minimum(drill: Drill) -> tuple[bool, dict[str, str]]:
    """Write with one broker down. Return whether min.insync.replicas=2 accepted the write and 3 rejected it, and both results.

    Suspending two brokers cannot show this: without a majority of the controllers no ISR shrinks, so acks=all just waits.
    """
    servers = drill.layout.bootstrap_servers
    topics = {2: playground.ensure(servers, drill.replicas), 3: playground.ensure_strict(servers)}  # By min.insync.replicas.
    drill.draw_roles(topics[3])
    victim = drill.follower(topics[3])
    drill.report(texts.ONE_IS_AWAY)
    with drill.killed(victim):
        snapshot = drill.view.watch(
            lambda snapshot: has_left_isr(snapshot, victim), SESSION_SECONDS, f"broker {victim} has left the ISR"
        )
        others = ",".join(f"{broker.host}:{broker.port}" for broker in snapshot.brokers.values() if broker.node_id != victim)
        is_accepted = {minimum: has_enough_replicas(others, topic) for minimum, topic in topics.items()}
        facts = {f"minimum_{minimum}": "OK" if is_accepted[minimum] else "NOT_ENOUGH_REPLICAS" for minimum in (3, 2)}
        for name, value in facts.items():
            drill.report(Text(say(name, value, "ko"), say(name, value, "en")))  # `say` turns a measurement into a sentence.
        for minimum, accepted in is_accepted.items():
            kind, label = (Kind.DONE, labels.MINIMUM_MET) if accepted else (Kind.FAILED, labels.MINIMUM_MISSED)
            drill.picture.draw(Event(CLIENT, kind, labels.filled(label, minimum=minimum)))
    return is_accepted[2] and not is_accepted[3], facts


def without_majority(*, refused: int, lost: bool, shown: bool, waited: int) -> int | None:
    """`shown`: whether a post written during the outage became visible in it. `waited`: the posts invisible at its end."""
    if refused or lost:
        return POSTS_REFUSED if refused else POSTS_LOST
    return EVENTS_WAIT if waited and not shown else None


CLUSTER_STOPS, OTHERS_ELECT, ALL_RESTART = range(3)  # What the other brokers do when the active controller dies.


def controller_dies(drill: Drill) -> Outcome:
    drill.picture.follow(observers.controllers(), observers.offline, chart=labels.CONTROLLERS)
    old_quorum = drill.view.watch(lambda snapshot: snapshot.quorum is not None, SHORT_SECONDS, "a controller is active").quorum
    assert old_quorum is not None
    others = [drill.layout.broker_name(node) for node in drill.layout.broker_ids if node != old_quorum.leader]
    pids = [drill.pid_of(name) for name in others]

    def is_elected(snapshot: Cluster) -> bool:
        quorum = snapshot.quorum
        return quorum is not None and quorum.epoch > old_quorum.epoch and quorum.leader in drill.layout.broker_ids

    def has_been_removed(snapshot: Cluster) -> bool:
        return has_left_isr(snapshot, old_quorum.leader)

    with drill.posting() as posting:
        with drill.killed(old_quorum.leader):
            snapshot = drill.view.poll_until(is_elected, SHORT_SECONDS)
            # Removing the dead broker from the ISRs needs a committed metadata record, so it proves that the quorum works.
            quorum_works = snapshot is not None and drill.view.poll_until(has_been_removed, SESSION_SECONDS) is not None
        facts = drill.settle(posting)
    answer = after_controller(elected=snapshot is not None, restarted=[drill.pid_of(name) for name in others] != pids)
    new_quorum = snapshot.quorum if snapshot is not None else None
    if new_quorum is not None:
        facts |= {
            "before": old_quorum.leader,
            "after": new_quorum.leader,
            "epoch_before": old_quorum.epoch,
            "epoch_after": new_quorum.epoch,
        }
    return Outcome(answer, answer == OTHERS_ELECT and quorum_works, facts)


def after_controller(*, elected: bool, restarted: bool) -> int:
    if restarted:
        return ALL_RESTART
    return OTHERS_ELECT if elected else CLUSTER_STOPS


FROM_THE_BEGINNING, TAKEN_OVER, GROUP_STOPS = range(3)  # What a consumer group does when its coordinator dies.


def coordinator_dies(drill: Drill) -> Outcome:
    def is_taken_over(snapshot: Cluster) -> bool:
        return GROUP in snapshot.groups and snapshot.groups[GROUP].coordinator != victim

    drill.picture.follow(observers.coordinator(GROUP), observers.offline)
    with drill.posting() as posting:
        # On a new board the group has no offsets yet, so wait until it has committed some of these posts.
        baseline = drill.view.watch(
            lambda snapshot: _sum_of_offsets(snapshot) > 0, SHORT_SECONDS, f"the offsets of {GROUP} can be read"
        )
        victim, old_sum = baseline.groups[GROUP].coordinator, _sum_of_offsets(baseline)
        with drill.killed(victim):
            snapshot = drill.view.poll_until(is_taken_over, SHORT_SECONDS)
            posts_arrive = snapshot is not None and posting.wait_for_next(SHORT_SECONDS)
        facts = drill.settle(posting)
    new_sum = _sum_of_offsets(snapshot) if snapshot is not None else 0
    answer = after_coordinator(before=old_sum, after=new_sum, flows=posts_arrive)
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


SILENT_EACH_TIME, HARDLY_NOTICED, SOME_REFUSED = range(3)  # What users notice of a rolling restart. SILENT: a long delay.


def rolling_restart(drill: Drill) -> Outcome:
    drill.draw_roles(TOPIC)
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


BELOW_10, FROM_10_TO_50, ABOVE_50 = range(3)  # Accepted posts per second, under full load while the leader dies.


def busy_and_broken(drill: Drill) -> Outcome:
    drill.draw_roles(TOPIC)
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
