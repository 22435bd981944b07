"""The base class of an app's configuration, which declares every hook that servicekit and the web service call (ADR 0174)."""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any

from django.apps import AppConfig
from django.utils.functional import classproperty

if TYPE_CHECKING:
    from servicekit.projections.projecting import DocumentProjection
    from servicekit.runtime.processes import Component
    from servicekit.telemetry.metrics import Source


class ServiceConfig(AppConfig):
    """An `AppConfig` with hooks. Each hook but `projection` lists functions, which are called in the order of INSTALLED_APPS.

    Every process imports `apps.py`, and does so before the models. So list a function of that file which imports the real code
    when it is called. A dotted path also works. `manage.py check` reports a misspelt or invalid hook.
    """

    # Factories of the threads that `manage.py worker` runs, such as the outbox relay. One that returns None adds no thread.
    worker_components: "Sequence[Callable[[], Component | None] | str]" = ()

    # The documents in Valkey that the worker builds from Kafka's events. It needs the app `servicekit.projections`.
    projection: "DocumentProjection | None" = None

    # A purge erases deleted texts from disk. These functions say whether there is something to erase that no event shows.
    needs_purge: Sequence[Callable[[], bool] | str] = ()
    # These complete deletions that are under way, before Kafka's log is truncated. They get the time at which the purge began.
    before_purge: Sequence[Callable[[datetime], None] | str] = ()
    # These erase copies of deleted data, after Kafka's log is truncated. They get the same time.
    after_purge: Sequence[Callable[[datetime], None] | str] = ()

    # These return the names of the uploaded files that the rows refer to. A backup checks that it has them.
    required_files: Sequence[Callable[[], Iterable[str]] | str] = ()
    # These run after a backup's rows are loaded, and before the migrations. The tables are still those of the backup's release.
    after_restore: Sequence[Callable[[], None] | str] = ()
    # These enqueue Celery tasks again, after Kafka may have lost some.
    after_lost_tasks: Sequence[Callable[[], None] | str] = ()

    # Pairs of a name and a function that returns samples at each Prometheus scrape.
    metric_sources: "Sequence[tuple[str, Source | str]]" = ()

    # These start threads in the process that serves the pages. Only the web service calls them.
    beside_pages: Sequence[Callable[[], None] | str] = ()

    @classproperty
    def default(cls: Any) -> bool:
        """Hide this class, but not its subclasses, from Django's search for the one `AppConfig` in an `apps.py`.

        That search also sees imported classes, and uses neither if it finds two. A plain `default = False` would be inherited.
        """
        if cls is ServiceConfig:
            return False
        raise AttributeError("default")
