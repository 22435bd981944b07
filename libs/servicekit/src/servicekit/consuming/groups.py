"""Declares a consumer group in a service's `consumers.py`: its name, its topics, and a handler for each type of event.

This module does not import the Kafka client, so that processes that only read a projection need not load it.
"""

from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from django.conf import settings
from django.core import checks

from servicekit.envelope import Envelope, EventType

Data = TypeVar("Data")
OtherData = TypeVar("OtherData")  # What else a handler accepts, which matters to a further decorator on it.
State = TypeVar("State")
Result = TypeVar("Result")
TypedHandler = Callable[[State, Envelope[Data]], Result]


class ConsumerGroup:
    """The handlers of a consumer group that keeps a projection. (For rows of Django models, `servicekit.inbox` has `InboxGroup`.)

    A handler takes the state that it changes, such as a document, and the event. Events of types without a handler are skipped.
    Pass the group to a `DocumentProjection` as `group`, and the worker joins under this name and subscribes to these topics.
    """

    def __init__(self, name: str, topics: Sequence[str]) -> None:
        self.name = name
        self.topics = list(topics)
        self.handlers: dict[str, Callable[[Any, Envelope], Any]] = {}

    def handles(
        self, event_type: EventType[Data]
    ) -> Callable[[TypedHandler[State, Data | OtherData, Result]], TypedHandler[State, Data | OtherData, Result]]:
        """Register the decorated function for this type of event. mypy checks that it accepts the event's data.

        Raises ValueError if the group does not read the event's topic, or has a handler for the type already.
        """
        require_topic(self.name, self.topics, event_type)

        def register(handler: TypedHandler[State, Any, Result]) -> TypedHandler[State, Any, Result]:
            if event_type in self.handlers:
                raise ValueError(f"the group {self.name} has a handler for {event_type} already; change that one")
            self.handlers[str(event_type)] = handler
            return handler

        return register

    def check(self) -> list[checks.CheckMessage]:
        """Return the messages of Django's system check: a warning if the setting GROUP names another group."""
        if settings.GROUP in ("", self.name):
            return []
        text = f"The consumer joins the declared group {self.name!r}, but the setting GROUP is {settings.GROUP!r}."
        hint = "Give both the same name, for example with ConsumerGroup(settings.GROUP, ...)."
        return [checks.Warning(text, hint, id="servicekit.W004")]


def require_topic(group_name: str, topics: Sequence[str], event_type: object) -> None:
    """Raise TypeError unless this is an `EventType`, and ValueError unless its topic is one of the group's."""
    if not isinstance(event_type, EventType):
        raise TypeError(f"pass an EventType, such as board_events.article.CREATED; found {event_type!r}")
    if event_type.topic not in topics:
        remedy = "add it to the group's topics, and to `reads` in the service's pyproject.toml"
        raise ValueError(f"{event_type} is on {event_type.topic}, which the group {group_name} does not read; {remedy}")
