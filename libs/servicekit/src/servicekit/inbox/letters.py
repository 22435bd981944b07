"""Replays the inbox's dead letters: records that could not be handled, and wait in the table `DeadLetter` for a decision.

A replay handles the copy of the record that is in the row, so it needs no Kafka. The group's position stays as it is, and no
other group gets the event again.
"""

import threading
from dataclasses import replace

from django.utils import timezone

from servicekit.config.project import bootstrap_servers
from servicekit.consuming import replaying
from servicekit.consuming.dead_letters import Failure
from servicekit.consuming.positions import StartRefused, Step
from servicekit.consuming.records import Record
from servicekit.db.sqlite_lock import write_lock
from servicekit.inbox import stored_groups
from servicekit.inbox.handling import Inbox, declared_groups, make_inbox
from servicekit.inbox.letter_rows import columns_of, open_letters, record_of
from servicekit.inbox.models import DeadLetter, database
from servicekit.inbox.outages import guarded
from servicekit.inbox.positions import KEEP

# The age from which `close_handled` checks a letter. It leaves time for a worker that is stopped for a while.
CHECKED_AFTER = KEEP / 2


def replay(letter: DeadLetter) -> None:
    """Handle the event, unless it has taken effect already, and close the letter. Call it outside of any transaction.

    Raises StillFails if it is unreadable, has no handler or fails again, NoRecord if neither letter nor log has the record, and
    DependencyDown in an outage. After a new failure, the letter describes that one.
    """
    if letter.group.name not in declared_groups():
        raise replaying.StillFails(f"no handler belongs to the group {letter.group.name} any more")
    inbox = make_inbox(letter.group.name)
    with guarded():
        try:  # The letter is also for a handler that has left the group, and it would be closed without that one.
            stored_groups.refuse_moves(inbox.store.declared)
        except StartRefused as error:
            raise replaying.StillFails(str(error)) from None
        whole_letter = open_letters().filter(id=letter.id).first()  # The caller need not have loaded the record.
    if whole_letter is None:
        raise replaying.NoRecord("somebody else has replayed or dropped it meanwhile")
    _handle(whole_letter, inbox)
    # If the process dies here, the next replay finds the event's id in the inbox and only closes the letter.
    close(letter)


def _handle(letter: DeadLetter, inbox: Inbox) -> None:
    record = record_of(letter) if letter.is_whole else _read_from_log(letter)
    event_type = letter.type
    try:
        envelope = replaying.open_again(record, inbox)
        event_type = envelope.type
        if not inbox.subscriptions_of(envelope, letter.topic):
            raise replaying.StillFails(f"no handler takes {envelope.type} from {letter.topic} any more")
        step = Step(letter.topic, letter.partition, letter.offset, letter.offset + 1, is_repeated=True)
        replaying.apply_again(inbox, step, envelope)
    except replaying.StillFails as error:
        if error.__cause__ is not None:
            failure = Failure.of(error.__cause__, str(error), event_type)
            with guarded(), write_lock(database()):
                open_letters().filter(id=letter.id).update(**columns_of(failure))
        raise


def _read_from_log(letter: DeadLetter) -> Record:
    place = letter.topic, letter.partition, letter.offset
    timestamp_ms = None if letter.timestamp_ms < 0 else letter.timestamp_ms
    return Record.of(replaying.read_record(bootstrap_servers(), *place, timestamp_ms=timestamp_ms))


def close(letter: DeadLetter) -> None:
    """Delete the letter. Raises DependencyDown in an outage."""
    with guarded(), write_lock(database()):
        open_letters().filter(id=letter.id).delete()


def close_handled(stop: threading.Event) -> None:
    """Close the old letters whose events have taken effect since, as a duplicate does, or after a move of the position.

    A letter outlasts the id of its event, and a replay would then repeat the effect. Raises DependencyDown in an outage.
    """
    old_letters = open_letters().filter(failed_at__lt=timezone.now() - CHECKED_AFTER, is_whole=True)
    with guarded():
        for inbox in map(make_inbox, declared_groups()):
            for letter_id in list(old_letters.filter(group__name=inbox.group).values_list("id", flat=True)):
                if stop.is_set():
                    return
                if (letter := old_letters.filter(id=letter_id).first()) is not None and _is_handled(letter, inbox):
                    close(letter)


def _is_handled(letter: DeadLetter, inbox: Inbox) -> bool:
    try:
        envelope = inbox.decode_record(record_of(letter))
    except Exception:  # noqa: BLE001 - a decoder may raise anything, and its letter then stays
        return False
    return inbox.has_handled(replace(envelope, topic=letter.topic))
