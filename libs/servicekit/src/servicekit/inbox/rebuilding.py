"""A `manage.py rebuild` for tables that the inbox's handlers fill: it empties them, and handles the whole log again.

All of it is one transaction. Readers see the old rows until it commits, the worker waits, and a failure changes nothing.
"""

from collections.abc import Callable, Collection, Mapping

from django.core.exceptions import ImproperlyConfigured
from django.db import transaction
from django.db.models import DO_NOTHING, ManyToOneRel, Model, QuerySet

from servicekit.config.project import bootstrap_servers
from servicekit.consuming import marks
from servicekit.consuming.log_ends import TopicMissing
from servicekit.consuming.positions import Partition
from servicekit.consuming.rebuild import Filling, Rebuild, RebuildFailed, Rebuilt, require_complete
from servicekit.db.sqlite_lock import write_lock
from servicekit.envelope import NewerVersion
from servicekit.inbox.deduplication import HandledEvents
from servicekit.inbox.handling import make_inbox
from servicekit.inbox.models import ConsumedPosition, database
from servicekit.inbox.outages import guarded


def rebuild_of(*models: type[Model], group: str | None = None) -> Rebuild:
    """Return a function for the setting REBUILD, which fills the tables of these models anew.

    Name only models whose rows all come from events, in the inbox's database. Every handler of `group`, which is chosen as by
    `make_inbox`, is called again for every event in the log, so none may have another effect that must happen once. Topics that
    are named by a pattern are not supported.
    Raises ImproperlyConfigured if another model refers to one of these, because emptying them would delete or change its rows.
    """
    _refuse_dependents(models)

    def rebuild(*, is_republished: bool, progress: Callable[[int, int], None]) -> Rebuilt:
        inbox, servers = make_inbox(group), bootstrap_servers()
        filling = Filling(inbox, progress)
        with guarded(), write_lock(database()), transaction.atomic(using=database()):
            former_positions = _rewind(inbox.store.rows())
            HandledEvents(inbox.group_id).forget_all()  # Otherwise every event would count as a duplicate.
            for model in models:
                model._base_manager.using(database()).all().delete()
            try:
                result = filling.run(servers, inbox.topics)
            except (TopicMissing, NewerVersion) as error:
                raise RebuildFailed(str(error)) from error
            require_complete(servers, filling.coverages, None)
            if not is_republished:
                _require_reached(former_positions, inbox.store.positions(list(filling.coverages)))
            return result

    return rebuild


def _refuse_dependents(models: Collection[type[Model]]) -> None:
    for relation in (field for model in models for field in model._meta.get_fields(include_hidden=True)):
        if isinstance(relation, ManyToOneRel) and relation.on_delete is not DO_NOTHING:
            dependent = relation.field.model
            # Django creates the model behind a ManyToManyField, and `auto_created` is then the model that has the field.
            if (dependent._meta.auto_created or dependent) not in models:
                raise ImproperlyConfigured(
                    f"a rebuild empties {relation.model.__name__}, and {relation.field} refers to it. Name that model in "
                    "rebuild_of too if its rows come from events; otherwise store only the id, in a plain field"
                )


def _rewind(rows: QuerySet[ConsumedPosition]) -> dict[Partition, int]:
    """Lock the positions, in the order in which a worker does, and set them to 0. Return what they were."""
    former = {(row.topic, row.partition): row.next for row in rows.select_for_update().order_by("topic", "partition")}
    rows.update(next=0, topic_id="")  # The worker stores the ids again. After a restore they are those of another cluster.
    return former


def _require_reached(former: Mapping[Partition, int], reached: Mapping[Partition, int | None]) -> None:
    """Raise RebuildFailed if the log ends before a position that the worker had reached, because it has then lost events."""
    for (topic, number), end in reached.items():
        if (position := former.get((topic, number), 0)) > (end or 0):
            lack = f"{topic}-{number} ends at offset {end}, and the projection has read it up to {position}"
            raise RebuildFailed(f"{lack}. The projection stays as it is; {marks.REMEDY}")
