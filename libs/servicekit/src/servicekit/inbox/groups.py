"""Declares the inbox's consumer group in a service's `consumers.py`: its name, its topics, and its handlers."""

from collections.abc import Callable, Sequence
from typing import TypeVar

from servicekit.consuming.groups import require_topic
from servicekit.envelope import Envelope, EventType
from servicekit.inbox import handling

Data = TypeVar("Data")
OtherData = TypeVar("OtherData")  # What else a handler accepts, which matters to a further decorator on it.
Result = TypeVar("Result")
TypedHandler = Callable[[Envelope[Data]], Result]


class InboxGroup:
    """The handlers of a consumer group that writes rows of Django models. A project may have several.

    A handler takes the event. The group subscribes to those of its topics for which it has a handler.
    """

    def __init__(self, name: str, topics: Sequence[str]) -> None:
        self.name = name
        self.topics = list(topics)

    def handles(
        self, event_type: EventType[Data]
    ) -> Callable[[TypedHandler[Data | OtherData, Result]], TypedHandler[Data | OtherData, Result]]:
        """Register the decorated function with `servicekit.inbox.handles`. Raises ValueError if the group lacks the topic."""
        require_topic(self.name, self.topics, event_type)
        return handling.handles(event_type, group=self.name)
