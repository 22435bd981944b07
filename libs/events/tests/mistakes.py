"""Mistakes with events that mypy must find. `./board check` checks this file, and nothing runs it.

Each mistake has a `type: ignore`. In strict mode, mypy fails on such a comment if the line has no error of that kind.
"""

from dataclasses import dataclass

from board_events import article, comment
from board_events.topics import TOPICS
from servicekit.consuming import ConsumerGroup
from servicekit.envelope import Envelope, EventType
from servicekit.inbox import handles
from servicekit.testing import published

group = ConsumerGroup("mistakes", topics=TOPICS)


def a_publisher_misspells_a_field() -> article.Likes:
    return {"article_id": "7", "like_cuont": 1, "like_version": 1}  # type: ignore[typeddict-item]


def a_publisher_sends_an_id_as_a_number() -> article.Likes:
    return {"article_id": 7, "like_count": 1, "like_version": 1}  # type: ignore[typeddict-item]


@group.handles(article.LIKED)
@group.handles(article.LIKES_COUNTED)
def a_handler_misspells_a_field(document: object, event: Envelope[article.Likes]) -> object:
    return event.data["like_cuont"]  # type: ignore[typeddict-item]


@group.handles(comment.DELETED)  # type: ignore[arg-type]
@group.handles(comment.CREATED)
def a_handler_gets_an_event_without_its_field(document: object, event: Envelope[comment.Created]) -> str:
    return event.data["content"]


@handles(article.DELETED)  # type: ignore[arg-type]
@handles(article.CREATED)
def a_handler_of_the_inbox_gets_an_event_without_its_field(event: Envelope[article.Written]) -> str:
    return event.data["title"]


@handles(article.CREATED)
@handles(comment.DELETED)
@handles("order.placed", topic="orders")
def a_handler_for_any_data_is_no_mistake(event: Envelope) -> object:
    return event.data["anything"]


@dataclass
class Placed:
    order: int


PLACED = EventType("order.placed", Placed, topic="orders", key="order")


def a_publisher_sends_the_data_of_another_type() -> None:
    article.LIKED.event(Placed(7))  # type: ignore[call-overload]


@handles(PLACED)
def a_handler_misspells_an_attribute(event: Envelope[Placed]) -> object:
    return event.data.ordre  # type: ignore[attr-defined]


def a_test_misspells_an_attribute() -> object:
    return published(PLACED)[0].data.ordre  # type: ignore[attr-defined]
