"""Gives a group its verdict in one partition, by asking `_QUESTIONS` in their order.

A question returns a status with its cause, or None if it does not apply. The first answer is the verdict, and nothing changes it
afterwards. So a question may assume that none before it applies.
"""

from collections.abc import Callable
from itertools import accumulate

from tinykraft_cluster.delays import may_be_growing, steady_delay_ms
from tinykraft_cluster.events import REPEATS, Jumps
from tinykraft_cluster.facts import Facts
from tinykraft_cluster.readings import GRACE_MS, NO_OWNER
from tinykraft_cluster.rhythm import timeout_after
from tinykraft_cluster.samples import Window
from tinykraft_cluster.trends import Rates, backlog_rates, rates_between, trend_of
from tinykraft_cluster.verdicts import Cause, Finding, Status, Verdict


def _no_offsets(facts: Facts) -> Finding | None:
    """Is the end of the log unknown?"""
    if facts.position.log_end is not None:
        return None
    is_missing = facts.position.topic in facts.group.snapshot.missing_topics
    return Status.UNKNOWN, Cause.TOPIC_MISSING if is_missing else Cause.NO_RESPONSE


def _replay_loop(facts: Facts) -> Finding | None:
    """Does the offset keep moving back to the same records?"""
    if not _is_recurring(facts.track.rewinds, facts.track.at_ms):
        return None
    return Status.STUCK, Cause.OFFSET_PAST_END if facts.stays_past_end else Cause.REPLAY


def _crash_loop(facts: Facts) -> Finding | None:
    """Do members keep restarting, while none gets past the offset?"""
    track, wait = facts.track, facts.track.wait
    if wait.churn is None or wait.churn.phases < REPEATS or track.stalled_ms < GRACE_MS:
        return None
    # The present owner may take its usual time to commit, while other members restart.
    own_wait_ms = 0 if facts.reading.owner == NO_OWNER else track.waited_ms
    if track.stalled_ms - own_wait_ms < GRACE_MS and track.stalled_ms < facts.timeout_ms:
        return None
    # Members time out and join again during a rebalance that hangs. That is no loop, because none has got the record.
    if facts.group.is_rebalancing and wait.rebalance_ms >= GRACE_MS and wait.inherited_ms is None:
        return None
    return Status.STUCK, Cause.OFFSET_PAST_END if facts.stays_past_end else Cause.CRASH_LOOP


def _lost_consumer(facts: Facts) -> Finding | None:
    """Do records wait in a topic whose last consumer has left the group, without being replaced?"""
    track = facts.track
    if facts.reading.is_subscribed is not False or not track.subscription.has_lost_member or not facts.reading.unread:
        return None
    is_late = max(track.waited_ms, track.wait.inherited_ms or 0) >= min(facts.timeout_ms, GRACE_MS)
    return Status.STUCK if is_late else Status.UNKNOWN, Cause.CONSUMER_LEFT


def _left_topic(facts: Facts) -> Finding | None:
    """Has the group left the topic? If that was not seen and records still arrive, its consumer may as well have died."""
    if facts.reading.is_subscribed is not False:
        return None
    subscription = facts.track.subscription
    is_busy = subscription.ended_at_ms is not None and facts.reading.end > subscription.end_offset and facts.reading.unread > 0
    return Status.UNKNOWN if is_busy and subscription.members is None else Status.NO_MEMBERS, Cause.UNSUBSCRIBED


def _past_end(facts: Facts) -> Finding | None:
    """Is the offset after the end of the log?"""
    if facts.reading.is_past_end and not facts.group.has_consumer:
        return Status.NO_MEMBERS, Cause.OFFSET_PAST_END
    if facts.stays_past_end:
        return Status.REBALANCING if facts.group.is_rebalancing else Status.UNKNOWN, Cause.OFFSET_PAST_END
    return None


def _no_consumer(facts: Facts) -> Finding | None:
    """Is the group without a consumer?"""
    if facts.group.has_consumer:
        return None
    compaction = Cause.COMPACTED if facts.position.is_compacted and facts.position.lag else None
    return Status.NO_MEMBERS, facts.jump or facts.group.unowned_activity or compaction


def _long_rebalance(facts: Facts) -> Finding | None:
    """Have records waited too long for rebalances?"""
    if not facts.reading.unread or facts.track.wait.rebalance_ms < GRACE_MS:
        return None
    return Status.STUCK, Cause.REBALANCE_STALLED if facts.group.is_rebalancing else facts.obstacle or Cause.BLOCKED


def _overdue_commit(facts: Facts) -> Finding | None:
    """Is a commit overdue, although the member has nothing else to read?"""
    return (Status.STUCK, facts.obstacle or Cause.BLOCKED) if facts.is_overdue and not facts.is_member_busy else None


def _repeated_losses(facts: Facts) -> Finding | None:
    """Does retention keep overtaking the group?"""
    return (Status.FALLING_BEHIND, Cause.RECORDS_DELETED) if _is_recurring(facts.track.losses, facts.track.at_ms) else None


def _growing_delay(facts: Facts) -> Finding | None:
    """Do the delay and the backlog keep growing, also across restarts and rebalances?"""
    is_being_read = facts.reading.unread > 0 and not facts.reading.is_held and not facts.is_overdue
    return (Status.FALLING_BEHIND, _why_behind(facts)) if is_being_read and facts.is_delay_growing else None


def _rebalance(facts: Facts) -> Finding | None:
    """Is the group rebalancing?"""
    return (Status.REBALANCING, facts.jump) if facts.group.is_rebalancing else None


def _busy_member(facts: Facts) -> Finding | None:
    """Is a commit overdue because the member reads another partition's backlog?"""
    return (Status.UNKNOWN, facts.jump or Cause.BUSY_MEMBER) if facts.is_overdue and facts.is_member_busy else None


def _just_past_end(facts: Facts) -> Finding | None:
    """Is the offset after the end of the log, and has it never been seen within the log?"""
    is_doubtful = facts.reading.is_past_end and not facts.track.pace.checkpoints
    return (Status.UNKNOWN, facts.jump or Cause.MEASURING) if is_doubtful else None


def _keeping_up(facts: Facts) -> Finding | None:
    """Is nothing unread, or only what awaits a commit that is on time?"""
    is_usual_wait = bool(facts.track.pace.checkpoints) and facts.is_on_time and not facts.has_backlog
    only_awaits_commit = facts.reading.committed is not None and (facts.has_only_new_records or is_usual_wait)
    return (Status.CAUGHT_UP, facts.jump) if not facts.reading.unread or only_awaits_commit else None


def _steady_delay(facts: Facts) -> Finding | None:
    """Is each record committed at about the same age?"""
    track = facts.track
    delay_ms = steady_delay_ms(track.delays, track.noise_ms)
    # Without a backlog, a delay within the noise is only that of rare commits.
    if delay_ms is None or facts.obstacle or (delay_ms <= track.noise_ms and not facts.has_backlog):
        return None
    if may_be_growing(track.delays):
        return Status.UNKNOWN, facts.jump or Cause.MEASURING
    return Status.CAUGHT_UP, facts.jump or Cause.STEADY_DELAY


def _backlog(facts: Facts) -> Finding | None:
    """Is there a backlog, and what is its trend?"""
    if not facts.has_backlog:
        return None
    status = trend_of(facts.track.pace)
    if status == Status.FALLING_BEHIND:
        return status, _why_behind(facts)
    return status, facts.jump or (Cause.MEASURING if status == Status.UNKNOWN else None)


def _awaited_commit(facts: Facts) -> Finding:
    """Otherwise records wait for a commit that is not overdue yet."""
    return Status.UNKNOWN, facts.jump or facts.obstacle or Cause.AWAITING_COMMIT


_QUESTIONS: tuple[Callable[[Facts], Finding | None], ...] = (
    _no_offsets,
    # A loop keeps changing the group's state, so it is looked for before anything that depends on the present one.
    _replay_loop,
    _crash_loop,
    _lost_consumer,
    _left_topic,
    _past_end,
    _no_consumer,
    # A rebalance ends none of these troubles.
    _long_rebalance,
    _overdue_commit,
    _repeated_losses,
    _growing_delay,
    _rebalance,
    # From here on, a consumer is reading.
    _busy_member,
    _just_past_end,
    _keeping_up,
    _steady_delay,
    _backlog,
    _awaited_commit,
)


def verdict_of(facts: Facts, window: Window | None) -> Verdict:
    """Return the first answer, with the figures behind it. `window` has the latest samples, for the rates."""
    status, cause = _first_answer(facts)
    if cause in (Cause.TOPIC_MISSING, Cause.NO_RESPONSE, Cause.UNSUBSCRIBED):
        return Verdict(facts.position, status, cause)
    track = facts.track
    is_waiting = track.wait.since_ms is not None and not facts.reading.is_past_end
    left_ms = facts.timeout_ms - track.waited_ms if is_waiting and status == Status.UNKNOWN else 0
    rates = _rates(facts, window, is_halted=status == Status.STUCK and cause != Cause.REPLAY)
    return Verdict(
        facts.position,
        status,
        cause,
        waited_seconds=track.stalled_ms / 1000 if is_waiting else None,
        stuck_in_seconds=left_ms / 1000 if left_ms > 0 else None,
        deleted_unread=facts.deleted_unread,
        produced_per_second=None if rates is None else rates.produced,
        consumed_per_second=None if rates is None else rates.consumed,
        restarts=track.wait.churn.restarts if track.wait.churn else 0,
        delay_seconds=track.delays[-1].age_ms / 1000 if cause == Cause.STEADY_DELAY else None,
        rewinds=track.rewinds.times if track.rewinds else 0,
        replayed=track.rewinds.records if track.rewinds else 0,
        lost=track.losses.records if track.losses else 0,
    )


def _first_answer(facts: Facts) -> Finding:
    return next(answer for question in _QUESTIONS if (answer := question(facts)))


def _why_behind(facts: Facts) -> Cause | None:
    if facts.jump:
        return facts.jump
    if facts.track.commits.interrupted >= REPEATS:
        return Cause.CRASH_LOOP  # Each consumer gets a little further before it ends.
    return Cause.OVERLOADED_PARTITION if _is_overloaded(facts) else None


def _is_overloaded(facts: Facts) -> bool:
    """Return whether the partition's lag is more than twice the backlog of the rest of its topic."""
    if len(facts.topic_positions) == 1:
        return False
    # Each other partition is judged alone, or it would ask about this one in turn.
    others = (Facts(facts.group, other, is_alone=True) for other in facts.topic_positions if other is not facts.position)
    # The running total ends the search early if many partitions are behind.
    return all((facts.position.lag or 0) > 2 * total for total in accumulate(map(_backlog_size, others)))


def _backlog_size(facts: Facts) -> int:
    """Return the lag, unless that only awaits the next commit."""
    is_behind = facts.track.pace.has_backlog or _first_answer(facts)[0] != Status.CAUGHT_UP
    return (facts.position.lag or 0) if is_behind else 0


def _is_recurring(jumps: Jumps | None, at_ms: int) -> bool:
    """Return whether a jump was repeated, and the series still goes on. As with commits, one may be missed."""
    return jumps is not None and jumps.times > 1 and at_ms - jumps.at_ms <= max(GRACE_MS, timeout_after(jumps.gap_ms))


def _rates(facts: Facts, window: Window | None, *, is_halted: bool) -> Rates | None:
    """Measure from commit to commit, because a fixed window holds sometimes more commits and sometimes fewer."""
    pace = facts.track.pace
    has_consumer = facts.group.snapshot.member_count != 0 or facts.track.commits.unowned >= REPEATS
    is_read = has_consumer and facts.is_on_time and facts.is_advancing and not is_halted
    rates = backlog_rates(pace) or rates_between(pace.checkpoints)
    if rates is not None and rates.consumed and is_read:
        return rates
    if window is None:
        return None
    produced = window.per_second(window.produced([facts.name]))
    # After a single commit that left no backlog, the consumer is known to read as fast as records arrive.
    keeps_up = is_read and len(pace.checkpoints) == 1 and not pace.has_backlog
    return Rates(produced, produced if keeps_up else 0.0)
