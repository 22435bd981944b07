"""Tests that the number of ACLs does not change the work of a request, by counting the lines of Python that it executes.

`GUARDED` enables the authorizer of a broker that runs without sockets. A `User` is a connection of alice, `acl` builds a rule
for her, and `grant` creates rules and waits until they are committed.
"""

import sys
from typing import Any

import pytest
from tinykraft_wire.protocol.acls import PatternType

from .guarded import GUARDED, User, acl, grant
from .wire import frame
from .world import batch, codes, produce_request, running

TOPIC, VERSION = "orders-of-today", 9
PRODUCE = produce_request(TOPIC, batch())
ACLS_PER_REQUEST = 1000


def work_of_a_produce(user: User) -> int:
    """Return the trace events (lines, calls and returns) of one accepted Produce request, from its bytes to the response."""
    request, events = frame(PRODUCE, VERSION), 0

    def count(*_: Any) -> Any:
        nonlocal events
        events += 1
        return count

    previous_tracer = sys.gettrace()
    sys.settrace(count)
    try:
        user.feed(request)
    finally:
        sys.settrace(previous_tracer)
    assert codes(user.answer(PRODUCE, VERSION).responses[0].partition_responses) == ["NONE"]
    return events


def usual_work(user: User) -> int:
    """Return the least work of several requests. The first fills the caches, and the garbage collector may run in any."""
    return min(work_of_a_produce(user) for _ in range(5))


@pytest.mark.full
def test_ten_thousand_acls_add_no_work_to_a_request_and_a_new_denial_applies_at_once() -> None:
    with running(**GUARDED) as node:
        node.topic(TOPIC)
        grant(node, acl("WRITE", "TOPIC", TOPIC))
        alice = User(node)
        with_one_acl = usual_work(alice)
        others = [acl("WRITE", "TOPIC", f"orders-{number}") for number in range(10_000)]
        for prefixed in others[::2]:
            prefixed.resource_pattern_type = PatternType.PREFIXED
        for start in range(0, len(others), ACLS_PER_REQUEST):
            grant(node, *others[start : start + ACLS_PER_REQUEST])
        # The first request after a change finds no cached decision, and even it does not look at the other ACLs.
        assert work_of_a_produce(alice) < with_one_acl + 500
        assert usual_work(alice) == with_one_acl
        grant(node, acl("WRITE", "TOPIC", TOPIC, "DENY"))
        assert codes(alice.ask(PRODUCE, VERSION).responses[0].partition_responses) == ["TOPIC_AUTHORIZATION_FAILED"]
