"""Maps the name of each drill (failure experiment) to its function, and runs one with health checks before and after."""

from collections.abc import Callable
from dataclasses import replace

from board_lessons.facts import UNKNOWN
from confluent_kafka import KafkaException

from board_cli.drills import brokers, consumers, growing, members, migration, producers, records, tasks, texts, transactions
from board_cli.drills.drill import BACK_SECONDS, Drill, Facts, Outcome
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.api import NoResponse, Refused

SCRIPTS: dict[str, Callable[[Drill], Outcome]] = {
    "one-post": records.one_post,
    "one-comment": records.one_comment,
    "six-posts": records.six_posts,
    "likes-in-turn": records.likes_in_turn,
    "popular-stops": consumers.popular_stops,
    "one-address": producers.one_address,
    "deleted-post": records.deleted_post,
    "popular-is-killed": consumers.popular_is_killed,
    "one-group-stops": consumers.one_group_stops,
    "four-consumers": members.four_consumers,
    "three-copies": producers.three_copies,
    "leader-dies": brokers.leader_dies,
    "acks": producers.acks,
    "no-majority": brokers.no_majority,
    "controller-dies": brokers.controller_dies,
    "busy-and-broken": brokers.busy_and_broken,
    "worker-dies": transactions.worker_dies,
    "task-is-interrupted": tasks.task_is_interrupted,
    "new-broker": growing.new_broker,
    "follower-falls-behind": brokers.follower_falls_behind,
    "coordinator-dies": brokers.coordinator_dies,
    "rolling-restart": brokers.rolling_restart,
    "move-to-kafka": migration.move_to_kafka,
    "move-back": migration.move_back,
}


def measure(name: str, drill: Drill) -> Outcome:
    """Run a drill, with a healthy cluster before and after. Raises CliError if it cannot measure or restore something."""
    try:
        return _measure(name, drill)
    except BaseException:
        # Nothing is deleted here, because the board may be broken, and Ctrl-C must end the drill at once.
        if drill.remaining_posts() != 0:
            drill.report(texts.POSTS_MAY_REMAIN, program=PROGRAM)
        raise


def _measure(name: str, drill: Drill) -> Outcome:
    if unfinished := drill.layout.membership.unfinished:  # A message if a broker is half added or half removed.
        raise CliError(unfinished)
    drill.in_sync()  # Waits until every broker is alive and every replica is in the ISR.
    try:
        outcome = SCRIPTS[name](drill)
    except KafkaException as error:
        raise CliError(f"it could not be measured, the brokers do not answer: {error.args[0].str()}") from error
    except (Refused, NoResponse) as error:
        raise CliError(f"it could not be measured: {error}") from error
    drill.in_sync()
    outcome = replace(outcome, facts={**outcome.facts, **_clean_up(drill)})
    if drill.writes_posts:
        drill.view.watch_lag(BACK_SECONDS)  # Waits until the consumer groups have caught up.
        drill.report(texts.BACK)
    else:
        drill.report(texts.IN_SYNC)  # Any lag of the board's groups comes from other work, such as `seed`.
    return outcome


def _clean_up(drill: Drill) -> Facts:
    facts: Facts = {}
    if deleted := drill.delete_posts():
        facts["deleted_posts"] = deleted  # The deletions add records, which would otherwise seem to contradict the results.
    if (remaining := drill.remaining_posts()) != 0:
        facts["remaining_posts"] = remaining or UNKNOWN
    return facts
