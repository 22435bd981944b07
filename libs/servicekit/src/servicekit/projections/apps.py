"""The Django app for services that build a projection (a read model in Valkey) from events. It has no tables."""

from datetime import datetime
from typing import TYPE_CHECKING, Any

from django.core import checks

from servicekit.app_config import ServiceConfig
from servicekit.checks import TAG

if TYPE_CHECKING:
    from servicekit.worker.processes import Component


def make_consumer() -> "Component":
    from servicekit.projections import worker

    return worker.make_consumer()


def make_renewal() -> "Component":
    from servicekit.projections import rebuild

    return rebuild.make_renewal()


def make_topic_watch() -> "Component":
    from servicekit.projections import topic_watch

    return topic_watch.make_topic_watch()


def clear_generations(began: datetime) -> None:
    from servicekit.upkeep.erasing import projections

    projections.clear_generations(began)


def _check_group(**_: Any) -> list[checks.CheckMessage]:
    """Report where the projection's `ConsumerGroup` contradicts the settings or the projection's handlers."""
    from servicekit.envelope import KINDS
    from servicekit.projections.projecting import find_projection

    projection = find_projection()
    if projection is None:
        return []
    messages = projection.group.check()
    handled_topics = {kind.topic for event_type, kind in KINDS.items() if event_type in projection.handlers}
    for topic in sorted(handled_topics - set(projection.topics)):
        text = f"The projection has handlers for {topic}, which the group {projection.group_name!r} does not read."
        messages.append(checks.Error(text, "Add it to the topics of the ConsumerGroup.", id="servicekit.E005"))
    known_topics = {kind.topic for kind in KINDS.values()}
    for topic in sorted(set(projection.topics) - known_topics):
        text = f"The group {projection.group_name!r} reads {topic}, but no type of event is on that topic."
        messages.append(checks.Error(text, f"The known topics are {', '.join(sorted(known_topics))}.", id="servicekit.E006"))
    return messages


class ProjectionsConfig(ServiceConfig):
    name = "servicekit.projections"
    label = "servicekit_projections"
    # Factories of the threads that `manage.py worker` runs.
    worker_components = (
        make_consumer,
        make_renewal,
        make_topic_watch,
    )
    # `manage.py purge`, which erases deleted texts, calls this to drop the old copies (generations) of the projection.
    after_purge = (clear_generations,)

    def ready(self) -> None:
        checks.register(_check_group, TAG)  # The worker runs the checks with this tag before it starts.
