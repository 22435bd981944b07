"""`manage.py rebuild`: repairs the rows from Kafka's whole log, in place and while the worker runs. Read marks are kept.

The log is read twice. The first pass finds the last version of every text and account. A row with a higher version, or one that
the log lacks, stems from changes that were lost when a backup was restored, and is rewound. The second pass gives the events to
the worker's handlers, which create what is missing. They ignore older versions, so no deleted text becomes visible meanwhile.
"""

import logging
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache

from board_events import article, comment, user
from board_events.catalog import CATALOG
from board_events.topics import TOPICS
from django.db import DataError, transaction
from redis import RedisError
from servicekit.config.project import bootstrap_servers
from servicekit.consuming.log_ends import TopicMissing
from servicekit.consuming.positions import DependencyDown, Partition, Step
from servicekit.consuming.rebuild import Filling, RebuildFailed, Rebuilt, require_complete
from servicekit.db.sqlite_lock import write_lock
from servicekit.envelope import Envelope, NewerVersion
from servicekit.inbox.handling import Handler, make_inbox
from servicekit.inbox.outages import guarded
from servicekit.rest.problems import Unavailable
from servicekit.runtime.valkey_errors import raise_unless_outage

from notification import badges, consumers, locking
from notification.members import erase_member
from notification.models import Member, Text
from notification.texts import erase_mention_words, note_visibility_change, text_key

log = logging.getLogger(__name__)
BATCH = 50  # The number of events in one transaction. It is small, because the transaction blocks all workers.
Versions = dict[str | int, int]  # By a text's key (an article or a comment, such as "comment:17") or a member's id.


@cache
def handlers() -> dict[str, Handler]:
    """Return the handler in `consumers` for each type of event. Those of other apps may not be safe to call again."""
    inbox = make_inbox(consumers.group.name)
    return {
        event_type: subscription.handler
        for event_type in CATALOG
        if event_type in inbox.types
        for subscription in inbox.subscriptions(event_type)
        if subscription.handler.__module__ == consumers.__name__
    }


class _LogReader:
    """Passes each event to a callback. It stores no offsets, so all methods but `apply` are stubs."""

    # `Filling`, which reads Kafka's whole log, needs a `Projection` and its `store` of offsets. This class serves as both.

    def __init__(self, handle: Callable[[Envelope], None]) -> None:
        self.store, self._handle = self, handle
        self.types: Container[str] = handlers().keys()

    def apply(self, step: Step, envelope: Envelope) -> None:
        self._handle(envelope)

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        return dict.fromkeys(partitions, 0)

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        return dict.fromkeys(partitions)

    def adopt(self) -> None: ...

    def skip(self, step: Step) -> None: ...

    def mark_ends(self, partitions: Iterable[Partition]) -> None: ...


def rebuild(*, is_republished: bool, progress: Callable[[int, int], None]) -> Rebuilt:
    """Run both passes. `is_republished` means that the services have just written their whole state to the log again."""
    # The setting REBUILD names this function; `servicekit.consuming.rebuild.Rebuild` has its contract.
    servers = bootstrap_servers()
    in_log = Versions()  # The first pass, `survey`, fills this.
    pending_events: list[Envelope] = []
    # Read the versions before the log, so that the log has every event that the worker has applied by now.
    row_versions = stored_versions()
    try:
        survey = Filling(_LogReader(lambda event: record_version(in_log, event)), lambda done, total: progress(done, 2 * total))
        survey.run(servers, TOPICS)  # Each pass is half of the progress. `coverages` then says which partitions are complete.
        # Fail if the log lacks part of the state or, without a republish, ends before the offsets that the worker has stored.
        require_complete(servers, survey.coverages, None if is_republished else make_inbox(consumers.group.name).store)
        rewind(row_versions, in_log, forgets_members=is_republished)

        def after_each_read(done: int, total: int) -> None:
            apply(pending_events)
            progress(total + done, 2 * total)

        result = Filling(_LogReader(pending_events.append), after_each_read).run(servers, TOPICS)
    except (TopicMissing, NewerVersion) as error:
        raise RebuildFailed(str(error)) from error
    try:
        badges.publish_all_counts()  # A badge is a member's count of unseen notifications, kept in Valkey.
    except Unavailable as error:
        log.warning("the worker updates the badges when the article service is back: %s", error)
    except RedisError as error:
        raise_unless_outage(error)
        raise DependencyDown(f"the rows are rebuilt, and the badges follow when Valkey is back: {error}") from error
    return result


def stored_versions() -> Versions:
    with guarded():
        return dict(
            [*Text.objects.values_list("pk", "version").iterator(), *Member.objects.values_list("pk", "version").iterator()]
        )


def record_version(logged: Versions, event: Envelope) -> None:
    if event.type not in (article.DECIDED, comment.DECIDED):  # Moderation decisions have no version.
        key = int(event.subject) if event.type in (user.CREATED, user.DELETED) else text_key(event)
        logged[key] = max(logged.get(key, 0), event.aggregateversion or 0)


def rewind(stored: Versions, logged: Versions, *, forgets_members: bool) -> None:
    """Lower the versions that are ahead of the log, so that the log's last event applies. Rows changed meanwhile are skipped.

    `forgets_members` also erases the members that the log lacks. That cannot be undone, so only a republish may set it.
    """
    for key, version in stored.items():
        if version <= logged.get(key, 0):
            continue
        with _transaction():
            if isinstance(key, str):  # A text. An int is a member's id.
                _rewind_text(key, version, logged.get(key))
            elif key in logged:
                Member.objects.filter(id=key, version=version).update(version=logged[key])
            elif forgets_members and Member.objects.filter(id=key, version=version).update(version=0, name="", joined_at=None):
                erase_member(key)


def _rewind_text(key: str, version: int, log_version: int | None) -> None:
    row = Text.objects.filter(key=key, version=version)
    if log_version is not None:
        row.update(version=log_version)
    # The log lacks the text: a republish omits hidden comments, for example. Blank it, but keep its writer for later replies.
    elif row.update(version=0, is_shown=False, excerpt=""):
        erase_mention_words(key)
        note_visibility_change(key)


def apply(events: list[Envelope]) -> None:
    """Run the handlers of these events in batches, and empty the list."""
    for first in range(0, len(events), BATCH):
        with _transaction():
            for event in events[first : first + BATCH]:
                try:
                    with transaction.atomic():
                        handlers()[event.type](event)
                except (OverflowError, DataError):  # A value does not fit its column. The worker has skipped this event too.
                    log.exception("event %s is left out, as the worker has made it a dead letter", event.id)
    events.clear()


@contextmanager
def _transaction() -> Iterator[None]:
    with guarded(), write_lock(), transaction.atomic():  # `guarded` turns a database outage into DependencyDown.
        locking.lock_everything()
        yield
