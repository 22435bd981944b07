"""Tests the header `Idempotency-Key`: a repeated request creates no second object, even if both run at the same time.

`claim` reserves a key for the object `new_id` and returns None, or returns the object that an earlier request with this key has
created. `given` is the request's data, and `find` loads an object by its id. `unit_of_work` opens a transaction, and `at_once`
runs functions in concurrent threads.
"""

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
from servicekit.outbox.idempotency import claim, key_of
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.publishing import unit_of_work
from servicekit.outbox.sending import relay, relay_rows
from servicekit.rest.problems import BadInput
from servicekit.upkeep.erasing.outbox import forget
from statements import statements_of

pytestmark = pytest.mark.usefixtures("database")


def find(thing_id: int) -> int | None:
    """Rows of the outbox stand in for what a service creates."""
    return thing_id if OutboxEvent.objects.filter(id=thing_id).exists() else None


def create(new_id: int, *, key: str | None = "k", caller_id: int = 7, given: tuple[object, ...] = ("title", 1)) -> int:
    """Simulate a request that creates an object, and return the id of the new or the earlier object."""
    with unit_of_work():
        before = claim(key, caller_id=caller_id, new_id=new_id, given=given, find=find)
        if before is None:
            OutboxEvent.objects.create(id=new_id, topic="t", key="k", value=b"")
        return before or new_id


def test_repeated_request_returns_the_first_object() -> None:
    assert [create(1), create(2), create(3)] == [1, 1, 1]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_on_sqlite_a_key_is_also_claimed_outside_of_a_transaction() -> None:
    assert [claim("k", caller_id=7, new_id=new_id, given=(), find=str) for new_id in (1, 2)] == [None, "1"]


def test_first_claim_of_a_key_takes_one_statement() -> None:
    with unit_of_work():
        statements = statements_of(lambda: claim("k", caller_id=7, new_id=1, given=(), find=find))
    assert len(statements) == 1
    assert abs(timezone.now() - IdempotencyKey.objects.get().created_at) < timedelta(minutes=10)


def test_another_key_another_caller_or_no_key_creates_a_new_object() -> None:
    created = [create(1), create(2, key="other"), create(3, caller_id=8), create(4, key=None), create(5, key=None)]
    assert created == [1, 2, 3, 4, 5]


def test_key_reused_with_other_data_is_rejected() -> None:
    create(1)
    with pytest.raises(BadInput, match="Idempotency-Key") as refused:
        create(2, given=("another title", 1))
    assert refused.value.code == "reused"


def test_deleted_object_is_not_created_again_even_after_a_purge() -> None:
    create(1)
    OutboxEvent.objects.all().delete()
    with pytest.raises(BadInput, match="has been deleted"):
        create(2)
    forget(timezone.now() + timedelta(seconds=1))
    assert IdempotencyKey.objects.get().digest == ""
    with pytest.raises(BadInput, match="has been deleted"):
        create(3)
    assert create(4, key="new") == 4


def test_rolled_back_request_leaves_no_key() -> None:
    def fail() -> None:
        with unit_of_work():
            claim("k", caller_id=7, new_id=1, given=(), find=find)
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    assert create(2) == 2


def test_concurrent_identical_requests_create_one_object() -> None:
    numbers, found, lock = iter(range(1, 100)), list[int](), threading.Lock()

    def send_request() -> None:
        with lock:
            new_id = next(numbers)
        answer = create(new_id)
        with lock:
            found.append(answer)

    at_once([send_request] * 8)
    assert len(found) == 8
    assert len(set(found)) == 1


@pytest.mark.parametrize("key", ["", " ", "a b", "가", "k" * 256])
def test_malformed_key_is_rejected(key: str) -> None:
    with pytest.raises(BadInput, match="visible ASCII"):
        key_of(Request(RequestFactory().post("/", HTTP_IDEMPOTENCY_KEY=key)))


def test_keys_are_forgotten_after_a_day() -> None:
    create(1)
    create(2, key="today")
    with transaction.atomic():
        IdempotencyKey.objects.filter(key="k").update(created_at=timezone.now() - relay_rows.KEEP - timedelta(minutes=1))
    # The relay, which sends the outbox's events to Kafka, also prunes old keys. Make that due, and run it.
    found = relay.Relay(FakeBroker().make_producer)
    found._rows._pruning._pruned_at -= pruning.PRUNE_SECONDS
    found._rows.prune_if_due()
    assert IdempotencyKey.objects.get().key == "today"
