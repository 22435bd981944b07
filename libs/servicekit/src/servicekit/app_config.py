"""The base class of an app's configuration, which declares every hook that servicekit and the web service call (ADR 0174)."""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any

from django.apps import AppConfig
from django.utils.functional import classproperty

if TYPE_CHECKING:
    from servicekit.projections.projecting import DocumentProjection
    from servicekit.telemetry.metrics import Source
    from servicekit.worker.processes import Component


class ServiceConfig(AppConfig):
    """An `AppConfig` with hooks. Each hook but `projection` lists functions, which are called in the order of INSTALLED_APPS.

    Every process imports `apps.py`, and does so before the models. So list a function of that file which imports the real code
    when it is called. A dotted path also works. `manage.py check` reports a misspelt or invalid hook.
    """

    has_servicekit_hooks = True  # `worker.hooks` reads this, because that layer may not import this class.

    worker_components: "Sequence[Callable[[], Component | Sequence[Component] | None] | str]" = ()
    """Factories of the threads that `manage.py worker` runs, such as the outbox relay. Each returns one, a list, or None."""

    projection: "DocumentProjection | None" = None
    """The documents in Valkey that the worker builds from Kafka's events. It needs the app `servicekit.projections`."""

    needs_purge: Sequence[Callable[[], bool] | str] = ()
    """Functions that say whether a purge, which erases deleted texts from disk, has something to erase that no event shows."""

    before_purge: Sequence[Callable[[datetime], None] | str] = ()
    """Functions that complete deletions under way, before a purge truncates Kafka's log. They get the time when it began."""

    after_purge: Sequence[Callable[[datetime], None] | str] = ()
    """Functions that erase copies of deleted data, after a purge has truncated Kafka's log. They get the time when it began."""

    required_files: Sequence[Callable[[], Iterable[str]] | str] = ()
    """Functions that return the names of the uploaded files that the rows refer to. A backup checks that it has them."""

    after_restore: Sequence[Callable[[], None] | str] = ()
    """Functions that run after a backup's rows are loaded, and before the migrations, so on the tables of its release."""

    after_lost_tasks: Sequence[Callable[[], None] | str] = ()
    """Functions that enqueue Celery tasks again, after Kafka may have lost some."""

    metric_sources: "Sequence[tuple[str, Source | str]]" = ()
    """Pairs of a name and a function that returns samples at each Prometheus scrape."""

    beside_pages: Sequence[Callable[[], None] | str] = ()
    """Functions that start threads in the process that serves the pages. Only the web service calls them."""

    @classproperty
    def default(cls: Any) -> bool:
        """Hide this class, but not its subclasses, from Django's search for the one `AppConfig` in an `apps.py`.

        That search also sees imported classes, and uses neither if it finds two. A plain `default = False` would be inherited.
        """
        if cls is ServiceConfig:
            return False
        raise AttributeError("default")
