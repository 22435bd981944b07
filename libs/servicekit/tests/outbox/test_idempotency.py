"""A request that is sent again creates nothing again, also when both run at once."""

import threading
from datetime import timedelta

import pytest
from at_once import at_once
from django.db import transaction
from django.test import RequestFactory
from django.utils import timezone
from fake_broker import FakeBroker
from rest_framework.request import Request
from servicekit.db import pruning
from servicekit.outbox import relay
from servicekit.outbox.idempotency import claim, key_of
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.problems import BadInput

pytestmark = pytest.mark.usefixtures("database")


def find(thing_id: int) -> int | None:
    """Rows of the outbox stand in for what a service creates."""
    return thing_id if OutboxEvent.objects.filter(id=thing_id).exists() else None


def ask(new_id: int, *, key: str | None = "k", caller_id: int = 7, given: tuple[object, ...] = ("title", 1)) -> int:
    """The id of what the request has created, now or before."""
    with unit_of_work():
        before = claim(key, caller_id=caller_id, new_id=new_id, given=given, find=find)
        if before is None:
            OutboxEvent.objects.create(id=new_id, topic="t", key="k", value=b"")
        return before or new_id


def test_the_same_request_finds_what_the_first_has_created() -> None:
    assert [ask(1), ask(2), ask(3)] == [1, 1, 1]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_on_sqlite_a_key_is_also_claimed_outside_of_a_transaction() -> None:
    assert [claim("k", caller_id=7, new_id=new_id, given=(), find=str) for new_id in (1, 2)] == [None, "1"]


def test_another_key_another_caller_or_none_creates_anew() -> None:
    assert [ask(1), ask(2, key="other"), ask(3, caller_id=8), ask(4, key=None), ask(5, key=None)] == [1, 2, 3, 4, 5]


def test_a_key_that_came_with_something_else_is_refused() -> None:
    ask(1)
    with pytest.raises(BadInput, match="Idempotency-Key") as refused:
        ask(2, given=("another title", 1))
    assert refused.value.code == "reused"


def test_what_was_deleted_since_is_created_anew() -> None:
    """Also with other words; and from then on the key stands for the new one."""
    ask(1)
    OutboxEvent.objects.all().delete()
    assert [ask(2, given=("another title", 1)), ask(3, given=("another title", 1))] == [2, 2]


def test_what_was_rolled_back_has_left_no_key() -> None:
    def fail() -> None:
        with unit_of_work():
            claim("k", caller_id=7, new_id=1, given=(), find=find)
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    assert ask(2) == 2


def test_the_same_request_many_times_at_once() -> None:
    numbers, found, lock = iter(range(1, 100)), list[int](), threading.Lock()

    def one() -> None:
        with lock:
            new_id = next(numbers)
        answer = ask(new_id)
        with lock:
            found.append(answer)

    at_once([one] * 8)
    assert len(found) == 8
    assert len(set(found)) == 1


@pytest.mark.parametrize("key", ["", " ", "a b", "가", "k" * 256])
def test_a_key_of_another_shape_is_refused(key: str) -> None:
    with pytest.raises(BadInput, match="visible ASCII"):
        key_of(Request(RequestFactory().post("/", HTTP_IDEMPOTENCY_KEY=key)))


def test_keys_are_forgotten_after_a_day() -> None:
    ask(1)
    ask(2, key="today")
    with transaction.atomic():
        IdempotencyKey.objects.filter(key="k").update(created_at=timezone.now() - relay.KEEP - timedelta(minutes=1))
    found = relay.Relay(FakeBroker().make_producer)
    found._pruning._pruned_at -= pruning.PRUNE_SECONDS
    found._pruning.prune_if_due()
    assert IdempotencyKey.objects.get().key == "today"
