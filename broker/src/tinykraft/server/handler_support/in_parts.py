"""Forwards admin requests to the controller, splitting one with very many topics into parts and joining the responses.

The controller decides a request in one step, and every broker applies its records in one step, so a large one would block them.
Each item (a topic, an ACL, a quota) has its own result anyway, so clients see no difference. Items are never split.
"""

from collections import deque
from collections.abc import Callable, Hashable, Iterable
from copy import copy
from dataclasses import replace
from typing import Any, NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request

from tinykraft.controller.manager import refuse
from tinykraft.server.services import NodeServices, RequestContext

# The cost limit of one part. An item costs `TOPIC_COST`, plus what the `partitions` callback returns: one for each partition.
PART_COST_MAX, TOPIC_COST = 1000, 10
# After these errors the remaining parts are not sent, because each would wait just as long.
NO_CONTROLLER = (ErrorCode.NOT_CONTROLLER, ErrorCode.REQUEST_TIMED_OUT)


class Lists(NamedTuple):
    """The field names of the list of items in the request, and of the list of results in the response."""

    asked: str
    answered: str


def forward(request: Request, context: RequestContext, broker: NodeServices) -> None:
    """Send a client's request to the controller in one piece, and relay the response."""
    broker.controller.submit(request, context.api_version, context.respond, context)


def submit_in_order(
    request: Request,
    context: RequestContext,
    broker: NodeServices,
    lists: Lists,
    *,
    is_late: Callable[[Any], bool],
    partitions: Callable[[Any], int] = lambda item: 0,
) -> None:
    """Like `submit_in_parts`, but send the `is_late` items last, and put the results back into the order of the request."""
    items = getattr(request, lists.asked)
    order = sorted(range(len(items)), key=lambda number: is_late(items[number]))  # The original positions, in sending order.
    setattr(request, lists.asked, [items[number] for number in order])

    def respond(response: Any) -> None:
        by_number = dict(zip(order, getattr(response, lists.answered), strict=True))
        setattr(response, lists.answered, [by_number[number] for number in range(len(items))])
        context.respond(response)

    submit_in_parts(request, replace(context, respond=respond), broker, lists, key=id, partitions=partitions)


def submit_in_parts(
    request: Request,
    context: RequestContext,
    broker: NodeServices,
    lists: Lists,
    *,
    key: Callable[[Any], Hashable],
    partitions: Callable[[Any], int] = lambda item: 0,
) -> None:
    """Send the parts one after the other. Items with the same `key` stay together, so the controller detects duplicates."""
    parts = deque(_split(getattr(request, lists.asked), key, partitions))
    if len(parts) <= 1:
        forward(request, context, broker)
        return
    results: list[Any] = []

    def with_items(items: list[Any]) -> Request:
        part = copy(request)
        setattr(part, lists.asked, items)
        return part

    def submit() -> None:
        broker.controller.submit(with_items(parts.popleft()), context.api_version, on_response, context)

    def on_response(response: Any) -> None:
        latest = getattr(response, lists.answered)
        results.extend(latest)
        if parts and latest and latest[0].error_code in NO_CONTROLLER:
            rest = with_items([item for part in parts for item in part])
            # Give the unsent items the same error; `refuse` builds the error response to a request.
            results.extend(getattr(refuse(rest, ErrorCode(latest[0].error_code)), lists.answered))
        elif parts:
            broker.clock.call_soon(submit)
            return
        setattr(response, lists.answered, results)
        context.respond(response)

    submit()


def _split(items: Iterable[Any], key: Callable[[Any], Hashable], partitions: Callable[[Any], int]) -> list[list[Any]]:
    by_key: dict[Hashable, list[Any]] = {}
    for item in items:
        by_key.setdefault(key(item), []).append(item)
    parts: list[list[Any]] = []
    room = 0
    for same in by_key.values():
        cost = TOPIC_COST + partitions(same[0])
        if cost > room:
            parts.append([])
            room = PART_COST_MAX
        parts[-1] += same
        room -= cost
    return parts
