"""Defines `Result`, which the controller's decisions return, like Kafka's ``ControllerResult`` and ``CoordinatorResult``.

A decision is a function that handles one request. It has no clock, disk, network or randomness of its own, and changes no durable
state. Durable state changes only when records are replayed, in the same way on the leader, on followers and after a restart. Soft
state, such as heartbeats and deadlines, is never written. The active controller replays records when it appends them, and the
response waits until they are committed.
"""

from dataclasses import dataclass, field
from typing import Generic, TypeVar

R = TypeVar("R")
T = TypeVar("T")


@dataclass(slots=True, frozen=True)
class Result(Generic[R, T]):
    """The outcome of a decision: the `records` to append in order, and the `response` to send once they are committed."""

    response: T
    records: list[R] = field(default_factory=list)
