"""Tests the outbox with several databases: an event commits with the rows of its database, and no replica is read.

Each database has its own outbox and relay. `publish` adds an event, `tasks.enqueue` a Celery task, and `claim` an idempotency
key; `unit_of_work` opens a transaction. With the setting REPUBLISH, the relay also records its Kafka offsets in the position
table. `Decision` serves as any model that a router sends elsewhere.

From other test files: `drain` runs ten iterations, `running` runs a relay in a thread, and `outbox` returns the output of
`manage.py outbox`.
"""

import sqlite3
import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from board_rules.decisions.models import Decision
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError
from django.db import OperationalError, connection, connections, transaction
from django.db.transaction import TransactionManagementError
from django.test import TestCase as DjangoCase
from django.utils import timezone
from fake_broker import FakeBroker
from service_suite import Database
from servicekit.db import pruning
from servicekit.outbox import backlog, databases, position_table, tasks
from servicekit.outbox.idempotency import claim
from servicekit.outbox.models import IdempotencyKey, OutboxEvent
from servicekit.outbox.publishing import NewEvent, publish, unit_of_work
from servicekit.outbox.sending import relay as module
from servicekit.outbox.sending import relays
from servicekit.outbox.sending.relay import Relay
from servicekit.tasks import jobs
from waiting import wait_until

from .sending.test_relay import running
from .test_refusals import drain, outbox

Copy = Callable[[str], None]
request_state = threading.local()


class ReplicaRouter:
    """The primary/replica router from Django's documentation."""

    def db_for_read(self, model: Any, **hints: Any) -> str:
        return "replica"

    def db_for_write(self, model: Any, **hints: Any) -> str:
        return "default"


class AppRouter:
    """Routes one model to the database `other`."""

    def db_for_write(self, model: Any, **hints: Any) -> str | None:
        return "other" if model is Decision else None


class TenantRouter:
    """Routes by the state of the current request, as a multi-tenant project does."""

    def db_for_write(self, model: Any, **hints: Any) -> str | None:
        return getattr(request_state, "tenant", None)


@pytest.fixture
def copy(database: Database, tmp_path: Path) -> Iterator[Copy]:
    """Adds a database under an alias: a copy of the default one as it is now, like a replica that lags from then on."""
    added: list[str] = []

    def add(alias: str) -> None:
        name = str(tmp_path / alias) if database.vendor == "sqlite" else alias
        with connection.cursor() as cursor:
            if database.vendor == "sqlite":
                with closing(sqlite3.connect(name)) as target:
                    connection.connection.backup(target)
            else:
                cursor.execute(f"CREATE DATABASE {name} TEMPLATE {connection.settings_dict['NAME']}")
        connections.settings[alias] = {**connection.settings_dict, "NAME": name}
        added.append(alias)

    yield add
    for alias in added:
        connections[alias].close()
        del connections[alias], connections.settings[alias]
        if database.vendor == "postgresql":
            with connection.cursor() as cursor:
                cursor.execute(f"DROP DATABASE {alias} WITH (FORCE)")


def placed(subject: str) -> NewEvent:
    return NewEvent("order.placed", subject, {}, topic="orders")


def keys(alias: str) -> list[str]:
    """Return the keys of the outbox rows in this database. An event's key is its subject, and a task's key is its id."""
    return list(OutboxEvent.objects.using(alias).order_by("id").values_list("key", flat=True))


def test_no_query_goes_to_a_replica(copy: Copy, settings: Any) -> None:
    with transaction.atomic():
        publish(placed("a"))
    copy("replica")
    settings.DATABASE_ROUTERS, settings.REPUBLISH = [ReplicaRouter()], "has a position table"
    broker = FakeBroker()
    relay = Relay(broker.make_producer)
    relay._rows._pruning._pruned_at -= pruning.PRUNE_SECONDS  # Make the periodic pruning due, so that its queries run too.
    with transaction.atomic():
        publish(placed("b"))
    drain(relay)
    assert [sent.key for sent in broker.log] == ["a", "b"]
    assert (backlog.waiting().unsent, position_table.standing().highest_sent > 0, outbox()) == (0, True, "no event is refused\n")
    assert relays.make_other_relays() is None and connections["replica"].connection is None


@pytest.mark.full
@pytest.mark.parametrize("named_by", ["router", "setting"])
def test_each_database_commits_and_sends_its_own_events(
    named_by: str, copy: Copy, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy("other")
    if named_by == "router":
        settings.DATABASE_ROUTERS = [AppRouter()]
    else:
        settings.OUTBOX_DATABASES = ["default", "other"]
    # Without `using`, the event goes to the database that has the open transaction.
    with unit_of_work("other"):
        publish(placed("found"))
    with transaction.atomic():
        with transaction.atomic("other"):
            publish(placed("rolled back"), using="other")
            tasks.enqueue("rolled back", using="other")
            publish(placed("of default"), using="default")
            transaction.set_rollback(True, "other")
        with transaction.atomic("other"):
            task_id = tasks.enqueue("kept", using="other")
    assert (keys("default"), keys("other")) == (["of default"], ["found", str(task_id)])

    # Only the relay of `other` runs, so the event of `default` stays unsent.
    broker, sent = FakeBroker(), []
    monkeypatch.setattr(jobs, "send", lambda name, *_: sent.append(name))
    monkeypatch.setattr(relays, "Relay", lambda using: Relay(broker.make_producer, using))
    with running(relays.make_other_relays()):
        wait_until(lambda: not OutboxEvent.objects.using("other").filter(sent_at=None).exists(), "the other database's rows")
    assert ([record.key for record in broker.log], sent, backlog.waiting().unsent) == (["found"], ["kept"], 1)


def test_publishing_without_a_transaction_on_an_outbox_database_is_rejected(copy: Copy, settings: Any) -> None:
    copy("other")
    for write in (lambda **using: publish(placed("a"), **using), lambda **using: tasks.enqueue("a", **using)):
        with transaction.atomic("other"), pytest.raises(ImproperlyConfigured, match=r"OUTBOX_DATABASES = \['default', 'other'\]"):
            write()
        with transaction.atomic():
            with pytest.raises(TransactionManagementError, match=r"atomic\(using='other'\)"):
                write(using="other")
            with pytest.raises(ImproperlyConfigured, match="a name in DATABASES"):
                write(using="typo")
    assert keys("default") == keys("other") == []
    for settings.OUTBOX_DATABASES in ("default", [], ["typo"]):
        with pytest.raises(ImproperlyConfigured, match="OUTBOX_DATABASES must be a list"):
            module.make_relay()


@pytest.mark.parametrize("outboxes", [["default"], ["default", "other"]], ids=len)
def test_default_database_is_chosen_among_several_open_transactions(outboxes: list[str], copy: Copy, settings: Any) -> None:
    """As with ATOMIC_REQUESTS on two databases."""
    copy("other")
    settings.OUTBOX_DATABASES = outboxes
    with transaction.atomic(), transaction.atomic("other"):
        publish(placed("a"))
        task_id = tasks.enqueue("b")
        claim("c", caller_id=1, new_id=2, given=(), find=lambda _: None)
    assert (keys("default"), keys("other")) == (["a", str(task_id)], [])
    assert [IdempotencyKey.objects.using(alias).count() for alias in ("default", "other")] == [1, 0]


def test_several_open_transactions_without_the_main_one_need_a_name(copy: Copy, settings: Any) -> None:
    copy("other")
    copy("third")
    settings.OUTBOX_DATABASES = ["default", "other", "third"]
    with transaction.atomic("other"), transaction.atomic("third"):
        with pytest.raises(TransactionManagementError, match="several are open"):
            publish(placed("a"))
        publish(placed("b"), using="third")
    assert [keys(alias) for alias in settings.OUTBOX_DATABASES] == [[], [], ["b"]]


def test_a_database_that_only_a_request_routes_to_is_refused(copy: Copy, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """The relay runs outside any request, so it would never find the events in that database."""
    copy("other")
    settings.DATABASE_ROUTERS = [TenantRouter()]
    monkeypatch.setattr(request_state, "tenant", "other", raising=False)
    with transaction.atomic("other"), pytest.raises(ImproperlyConfigured, match="whose outbox no relay reads"):
        publish(placed("a"))


def test_transactions_of_atomic_requests_and_test_cases_are_not_ambiguous(copy: Copy) -> None:
    copy("replica")
    connections["replica"].settings_dict["ATOMIC_REQUESTS"] = True
    with transaction.atomic(), transaction.atomic("replica"):
        publish(placed("in a request"))

    class Case(DjangoCase):
        databases = frozenset({"default", "replica"})

    connections["replica"].settings_dict["ATOMIC_REQUESTS"] = False
    opened = Case._enter_atomics()
    try:
        with pytest.warns(databases.MissingTransactionWarning):
            publish(placed("in a test"))
        assert keys("default") == ["in a request", "in a test"]
    finally:
        Case._rollback_atomics(opened)


def test_a_routed_database_without_the_tables_is_no_problem(copy: Copy, settings: Any) -> None:
    copy("other")
    settings.DATABASE_ROUTERS = [AppRouter()]
    with connections["other"].cursor() as cursor:
        cursor.execute("DROP TABLE outbox_event")
    relay = Relay(FakeBroker().make_producer, "other")
    assert (relay._run_once(threading.Event()), relay.problem(), databases.migrated()) == (0, None, ["default"])


@pytest.mark.parametrize("error", [OperationalError("no route to host"), NotImplementedError("no SQL")], ids=repr)
def test_a_routed_database_that_cannot_be_searched_is_only_a_warning(
    error: Exception, copy: Copy, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy("other")
    settings.DATABASE_ROUTERS = [AppRouter()]
    with transaction.atomic("other"):
        publish(placed("a"))
    broker = FakeBroker()
    relay = Relay(broker.make_producer, "other")
    with monkeypatch.context() as patch:
        patch.setattr(connections["other"].introspection, "table_names", Mock(side_effect=error))
        assert (relay._run_once(threading.Event()), relay.problem()) == (0, None) and "OUTBOX_DATABASES" in str(relay.warning())
    assert (relay._run_once(threading.Event()), relay.warning(), [sent.key for sent in broker.log]) == (1, None, ["a"])


def test_a_service_that_republishes_may_route_models_elsewhere(copy: Copy, settings: Any) -> None:
    copy("other")
    settings.DATABASE_ROUTERS, settings.REPUBLISH = [AppRouter()], "has a position table"
    with transaction.atomic():
        publish(placed("a"))
    assert keys("default") == ["a"] and relays.make_other_relays() is None


def test_outbox_command_covers_all_databases(copy: Copy, settings: Any) -> None:
    later = timezone.now() + timedelta(hours=1)
    row = OutboxEvent.objects.create(topic="orders", key="a", value=b"event", refusal="INVALID_RECORD", retry_at=later)
    copy("other")
    settings.OUTBOX_DATABASES = ["default", "other"]
    assert [line.split(",")[0] for line in outbox().splitlines()] == [f"{row.id}: database default", f"{row.id}: database other"]
    assert outbox("--retry").endswith(": 2\n")
    with pytest.raises(CommandError, match="choose one with --database"):
        outbox("--drop", str(row.id))
    assert outbox("--drop", str(row.id), "--database", "other") == "event\n"
    assert (keys("default"), keys("other")) == (["a"], [])


def test_a_named_database_without_the_tables_is_a_warning(copy: Copy, settings: Any, caplog: pytest.LogCaptureFixture) -> None:
    copy("other")
    settings.OUTBOX_DATABASES = ["default", "other"]
    relay = Relay(FakeBroker().make_producer, "other")
    with connections["other"].cursor() as cursor:
        cursor.execute("ALTER TABLE outbox_event RENAME TO absent")
    for _ in range(2):
        assert (relay._run_once(threading.Event()), relay.problem()) == (0, None)
    assert "migrate --database other" in str(relay.warning()) and caplog.text.count("migrate --database other") == 1
    with connections["other"].cursor() as cursor:
        cursor.execute("ALTER TABLE absent RENAME TO outbox_event")
    assert (relay._run_once(threading.Event()), relay.warning()) == (0, None)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_service_that_republishes_may_not_have_a_second_outbox(copy: Copy, settings: Any) -> None:
    copy("other")
    settings.REPUBLISH = "shop.publisher"
    settings.OUTBOX_DATABASES = ["default", "other"]
    with pytest.raises(ImproperlyConfigured, match="with the default database alone"):
        databases.aliases()


def test_routers_that_always_need_a_tenant_need_the_setting(settings: Any) -> None:
    settings.DATABASE_ROUTERS = [Mock(db_for_write=Mock(side_effect=LookupError("no tenant")))]
    with pytest.raises(CommandError, match="name its databases in OUTBOX_DATABASES"):
        outbox()


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_database_to_which_the_outbox_may_not_be_migrated_gets_no_relay(copy: Copy, settings: Any) -> None:
    class StrictRouter(AppRouter):
        def allow_migrate(self, alias: str, app_label: str, **hints: Any) -> bool:
            return alias == "default"

    copy("other")
    settings.DATABASE_ROUTERS = [StrictRouter()]
    assert relays.make_other_relays() is None


def test_outbox_command_names_the_databases_after_a_typo() -> None:
    with pytest.raises(CommandError, match="typo is not a database with an outbox; those are default"):
        outbox("--database", "typo")
