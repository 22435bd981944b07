"""`manage.py rebuild`: makes the rows agree with the whole log, in place and beside the worker. What members did stays.

The log is read twice. The first time finds the last version of every text and account; rows that claim a higher one, or that the
log does not have, are from a history that a restored database has lost. The second time hands the events to the same functions
as the worker does, which make what is missing. No older version is taken meanwhile, so nothing that was deleted shows again.
"""

import logging
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import contextmanager

from board_events import article, comment, user
from board_events.topics import TOPICS
from django.db import DataError, transaction
from redis import RedisError
from servicekit.consuming.log_ends import TopicMissing
from servicekit.consuming.positions import DependencyDown, Partition, Step
from servicekit.consuming.rebuild import Filling, RebuildFailed, Rebuilt, require_complete
from servicekit.db.sqlite_lock import write_lock
from servicekit.envelope import Envelope, NewerVersion
from servicekit.inbox.outages import guarded
from servicekit.inbox.positions import TablePositions
from servicekit.rest.problems import Unavailable
from servicekit.runtime.project import bootstrap_servers

from notification import badges, consumers, locking, notifying
from notification.models import Member, Mention, Text

log = logging.getLogger(__name__)
# Events in one transaction, for which the workers wait.
BATCH = 50
Versions = dict[str | int, int]


class _LogReader:
    """A projection without positions: see `servicekit.consuming.runner.Projection`."""

    def __init__(self, handle: Callable[[Envelope], None]) -> None:
        self.store, self._handle = self, handle
        self.types: Container[str] = consumers.HANDLERS.keys()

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
    """See `servicekit.consuming.rebuild.Rebuild`."""
    servers, logged, waiting = bootstrap_servers(), Versions(), list[Envelope]()
    # Before the log is read: whatever the worker has written by now is in it.
    stored = stored_versions()
    try:
        survey = Filling(_LogReader(lambda event: record_version(logged, event)), lambda done, total: progress(done, 2 * total))
        survey.run(servers, TOPICS)
        require_complete(servers, survey.coverages, None if is_republished else TablePositions())
        rewind(stored, logged, forgets_members=is_republished)

        def after_each_read(done: int, total: int) -> None:
            apply(waiting)
            progress(total + done, 2 * total)

        found = Filling(_LogReader(waiting.append), after_each_read).run(servers, TOPICS)
    except (TopicMissing, NewerVersion) as error:
        raise RebuildFailed(str(error)) from error
    try:
        badges.publish_all_counts()
    except Unavailable as error:
        log.warning("the worker updates the badges when the article service is back: %s", error)
    except RedisError as error:
        raise DependencyDown(f"the rows are rebuilt, and the badges follow when Valkey is back: {error}") from error
    return found


def stored_versions() -> Versions:
    """Texts by their keys, members by their ids."""
    with guarded():
        return dict(
            [*Text.objects.values_list("pk", "version").iterator(), *Member.objects.values_list("pk", "version").iterator()]
        )


def record_version(logged: Versions, event: Envelope) -> None:
    if event.type not in (article.DECIDED, comment.DECIDED):
        key = int(event.subject) if event.type in (user.CREATED, user.DELETED) else consumers.text_key(event)
        logged[key] = max(logged.get(key, 0), event.aggregateversion or 0)


def rewind(stored: Versions, logged: Versions, *, forgets_members: bool) -> None:
    """Let rows that are ahead of the log take its last event. One that the worker has changed since is left alone.

    `forgets_members`: those whom the log lacks. Nothing brings back what they had read, so only a republish may say so.
    """
    for key, version in stored.items():
        if version <= logged.get(key, 0):
            continue
        with _transaction():
            if isinstance(key, str):
                _rewind_text(key, version, logged.get(key))
            elif key in logged:
                Member.objects.filter(id=key, version=version).update(version=logged[key])
            elif forgets_members and Member.objects.filter(id=key, version=version).update(version=0, name="", joined_at=None):
                consumers.erase_member(key)


def _rewind_text(key: str, version: int, logged: int | None) -> None:
    row = Text.objects.filter(key=key, version=version)
    if logged is not None:
        row.update(version=logged)
    # A hidden comment is not republished. Its writer stays known, for replies and decisions.
    elif row.update(version=0, is_shown=False, excerpt=""):
        Mention.objects.filter(text=key).delete()


def apply(events: list[Envelope]) -> None:
    """Take them, and empty the list."""
    for first in range(0, len(events), BATCH):
        with _transaction():
            for event in events[first : first + BATCH]:
                try:
                    with transaction.atomic():
                        consumers.HANDLERS[event.type](event)
                except (OverflowError, DataError):
                    log.exception("event %s is left out, as the worker has made it a dead letter", event.id)
    events.clear()


@contextmanager
def _transaction() -> Iterator[None]:
    with guarded(), write_lock(), transaction.atomic():
        locking.lock_everything()
        notifying.make_notifier()
        yield
