"""Tests what counts as an outage of a database or of Kafka, and that servicekit handles no other error as one."""

import gc
import logging
import sqlite3
import threading
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition
from django.core.exceptions import ImproperlyConfigured
from django.db import Error, OperationalError, connection, connections
from django.test import RequestFactory
from event_histories import posts
from fake_broker import FakeBroker
from missing_tables import errors_with_traceback, query_missing_table, without_table
from servicekit.consuming import log_ends
from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.dead_letters import DeadLetterFailed, DeadLetters
from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.runner import GroupConsumer
from servicekit.ids.generator import next_id
from servicekit.ids.models import WorkerLease
from servicekit.outbox.models import OutboxEvent
from servicekit.outbox.sending.relay import Relay
from servicekit.projections.topic_watch import TopicWatch
from servicekit.projections.worker import is_read
from servicekit.rest import problems
from servicekit.runtime import outages
from servicekit.runtime.outages import is_database_outage, is_permanent
from servicekit.telemetry.registry import Registry
from servicekit.upkeep.republishing import watch
from servicekit.worker.periodic import Periodic
from tinykraft.testing import BrokerThread
from waiting import wait_until

DENIED = KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED)
TIMED_OUT = KafkaError(KafkaError._TIMED_OUT)


def error_of(statement: str, **settings: object) -> Error:
    """Return the error of a statement on a new connection, whose settings may differ from those of the default one."""
    other = type(connections["default"])(connection.settings_dict | settings)
    with pytest.raises(Error) as raised, closing(other), other.cursor() as cursor:
        cursor.execute(statement)
    return raised.value


def once() -> Mock:
    """Return a stop event that lets a `Periodic` make one call."""
    return Mock(wait=Mock(side_effect=[False, True]))


@pytest.mark.parametrize(
    "statement", ["SELECT * FROM missing", "SELECT missing", "SELEKT", "SELECT abs(-9223372036854775807 - 1)"]
)
def test_a_wrong_statement_is_no_outage(database, statement: str) -> None:
    assert is_permanent(error_of(statement))


@pytest.mark.filterwarnings("ignore:unclosed database:ResourceWarning")
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_locked_sqlite_is_an_outage_and_a_damaged_one_is_not(database, tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "locked")) as other:
        other.execute("BEGIN EXCLUSIVE")
        assert is_database_outage(error_of("CREATE TABLE t (a)", NAME=str(tmp_path / "locked"), OPTIONS={"timeout": 0}))
    (tmp_path / "damaged").write_text("no database" * 100)
    assert is_permanent(error_of("CREATE TABLE t (a)", NAME=str(tmp_path / "damaged")))
    # Django leaves a connection open if its first PRAGMA fails. From Python 3.13 on, that would be a warning in a later test.
    gc.collect()


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_a_lost_connection_or_a_timeout_is_an_outage_and_a_refused_login_is_not(database) -> None:
    assert is_database_outage(error_of("SELECT pg_terminate_backend(pg_backend_pid())"))
    assert is_database_outage(error_of("SET statement_timeout = 1; SELECT pg_sleep(60)"))
    assert is_permanent(error_of("SELECT 1", USER="nobody"))
    assert is_permanent(error_of("SELECT 1", NAME="missing"))


def test_kafka_errors_are_told_apart_by_their_codes() -> None:
    temporary = [*outages._KAFKA_OUTAGES, "NOT_LEADER_FOR_PARTITION", "NOT_ENOUGH_REPLICAS", "NOT_COORDINATOR"]
    permanent = ["TOPIC_AUTHORIZATION_FAILED", "_AUTHENTICATION", "_INVALID_ARG", "MSG_SIZE_TOO_LARGE", "_FATAL", "UNKNOWN"]
    found = [name for name in temporary + permanent if is_permanent(KafkaException(KafkaError(getattr(KafkaError, name))))]
    assert found == permanent


def test_a_missing_table_gets_a_500(database) -> None:
    response = problems.handle(error_of("SELECT * FROM missing"), {"request": RequestFactory().get("/")})
    assert response.status_code == 500


def test_the_generator_of_ids_raises_a_missing_table(database) -> None:
    with without_table(WorkerLease), pytest.raises(Error, match=WorkerLease._meta.db_table):
        next_id()


def test_periodic_work_is_not_ready_after_a_permanent_error_until_it_succeeds(database, caplog) -> None:
    class Sweeper(Periodic):
        name = "sweeper"

        def run_once(self, stop: threading.Event) -> None:
            OutboxEvent.objects.count()

    sweeper = Sweeper(5)
    with without_table(OutboxEvent):
        sweeper.run(once())
    assert OutboxEvent._meta.db_table in sweeper.problem() and "sweeper failed" in errors_with_traceback(caplog.records)
    sweeper.run(once())
    assert sweeper.problem() is None


@pytest.mark.parametrize("error", [DENIED, TIMED_OUT], ids=KafkaError.name)
def test_the_watch_of_the_topics_reports_only_a_permanent_error(error: KafkaError, caplog) -> None:
    component = TopicWatch(Mock(describe=Mock(side_effect=KafkaException(error))), [], Mock())
    component.run(once())
    assert bool(component.problem()) == bool(errors_with_traceback(caplog.records)) == (error is DENIED)


@pytest.mark.parametrize("error", [DENIED, TIMED_OUT], ids=KafkaError.name)
def test_the_watch_of_the_log_reports_only_a_permanent_error(database, error: KafkaError, monkeypatch, caplog) -> None:
    monkeypatch.setattr(watch, "Examiner", lambda publisher: Mock(examine=Mock(side_effect=KafkaException(error))))
    component, stop = watch.LogWatch(Mock()), threading.Event()
    component.run(Mock(is_set=stop.is_set, wait=lambda seconds: stop.set()))
    assert bool(component.problem()) == bool(errors_with_traceback(caplog.records)) == (error is DENIED)
    component.check(Mock())
    assert component.problem() is None


@pytest.mark.parametrize(
    ("code", "is_error"), [(KafkaError.CLUSTER_AUTHORIZATION_FAILED, True), (KafkaError._MSG_TIMED_OUT, False)]
)
def test_the_relay_keeps_its_events_and_logs_only_a_permanent_refusal_as_an_error(database, code, is_error, caplog) -> None:
    broker = FakeBroker(refuse=lambda sent: KafkaError(code))
    relay = Relay(broker.make_producer)
    OutboxEvent.objects.create(topic="orders", key="a", value=b"a1")
    relay._run_once(Mock())
    assert relay.problem() and bool(errors_with_traceback(caplog.records)) == is_error
    broker.refuse = lambda sent: None
    relay._run_once(Mock())
    assert broker.values("a") == ["a1"]


@pytest.mark.parametrize("cause", [ImproperlyConfigured("a wrong option"), query_missing_table])
def test_the_relay_logs_a_wrong_setting_or_a_missing_table_as_an_error(database, cause, caplog) -> None:
    OutboxEvent.objects.create(topic="orders", key="a", value=b"a1")
    Relay(Mock(side_effect=cause))._run_once(Mock())
    assert "the relay restarts" in errors_with_traceback(caplog.records)


@pytest.mark.full
def test_a_consumer_that_is_denied_logs_an_error_and_loses_nothing(kafka_at, name, diary, running, caplog) -> None:
    events = posts(3)
    with BrokerThread() as broker, broker.faults() as faults:
        kafka = kafka_at(broker.bootstrap_servers)
        kafka.create(name)
        kafka.send(name, *events)
        for api in ("ConsumerGroupHeartbeat", "JoinGroup"):
            faults.fail(api, "GROUP_AUTHORIZATION_FAILED", times=None)
        with running(GroupConsumer(kafka.bootstrap_servers, name, [name], diary)):
            wait_until(lambda: "GROUP_AUTHORIZATION_FAILED" in errors_with_traceback(caplog.records), "the denial in the log")
            faults.clear()
            wait_until(lambda: diary.has_all(events), "all events")


def test_a_consumer_that_pauses_for_a_permanent_error_logs_it_as_one(caplog) -> None:
    error = DependencyDown("the database")
    error.__cause__ = OperationalError("password authentication failed")
    consumer = GroupConsumer("", "group", [], Mock(store=object()))
    consumer._pause_until_recovered(Mock(), error, Mock(is_set=lambda: True))
    assert "paused" in errors_with_traceback(caplog.records)


def test_a_denied_dead_letter_is_a_permanent_error() -> None:
    letters = DeadLetters("", "group")
    letters._producer = Mock(produce=Mock(side_effect=KafkaException(DENIED)))
    with pytest.raises(DeadLetterFailed) as raised:
        letters.send(Message(topic="orders", partition=0, offset=7, value=b"no event"), "a reason")
    assert is_permanent(raised.value)


def test_a_denied_commit_is_an_error_and_one_during_a_rebalance_is_a_warning(caplog) -> None:
    for code in (KafkaError.GROUP_AUTHORIZATION_FAILED, KafkaError.REBALANCE_IN_PROGRESS):
        OffsetCommits({}, {}).on_commit(KafkaError(code), [TopicPartition("orders", 0)])
    assert [record.levelno for record in caplog.records] == [logging.ERROR, logging.WARNING]


def test_a_denied_log_is_not_taken_for_an_unread_one(kafka, monkeypatch) -> None:
    monkeypatch.setattr(log_ends, "log_ranges", Mock(side_effect=KafkaException(DENIED)))
    with pytest.raises(KafkaException):
        is_read(kafka.bootstrap_servers, ["orders"], Mock())


@pytest.mark.parametrize(("error", "is_error"), [(TypeError("a bug"), True), (OperationalError("database is locked"), False)])
def test_a_bug_in_a_source_of_metrics_is_logged_as_an_error(error: Exception, is_error: bool, caplog) -> None:
    list(Registry({}, {"outbox": Mock(side_effect=error)}).collect())
    assert "left out" in caplog.text and bool(errors_with_traceback(caplog.records)) == is_error
