"""The worker repairs a log that lacks events, and leaves every case in which the log has more than the database to a person.

The fixture `stores` has a real database and broker. `stores.fault()` is what the worker finds, and `stores.repair()` what it then
does. `stores.repaired()` has the faults of all republishes that have begun.
"""

import threading
import uuid
from unittest.mock import Mock

import pytest
from article import moderation, services
from article.upkeep.republishing import PUBLISHER
from losable_stores import Stores, stores  # noqa: F401 - the fixture
from repeats import either_database
from servicekit.outbox import log_checks, position_table, repair_lease
from servicekit.outbox.models import LogPosition, LogStanding, OutboxEvent, RelayLease
from servicekit.outbox.repair_lease import RepairLease
from servicekit.rest.identity import Caller
from servicekit.upkeep.republishing import examining, run, watch
from servicekit.upkeep.republishing.run import RepublishFailed

# ruff: noqa: F811 - the fixture
WRITER, STAFF = Caller(9, "writer"), Caller(1, "staff", is_staff=True)
pytestmark = pytest.mark.ci


def write(stores: Stores) -> int:
    article_id = services.article_create(board_id=1, title="title", content="text", by=WRITER).id
    stores.send()
    return article_id


def lose_a_post(stores: Stores) -> None:
    copy = stores.copy_log()
    write(stores)
    stores.restore_log(copy)
    assert stores.fault() == "older log"


@pytest.mark.full
@either_database
@pytest.mark.parametrize("fault", ["older log", "lost log"])
def test_short_log_gets_the_lost_changes_and_the_decision_with_its_id(stores: Stores, fault: str) -> None:
    deleted, hidden = write(stores), write(stores)
    copy = stores.copy_log()
    services.article_delete(article_id=deleted, by=WRITER)
    moderation.article_hide(article_id=hidden, by=STAFF, hidden=True, reason="spam")
    new = write(stores)
    (decision,) = (event for event in stores.events() if event.type == "article.decided")
    if fault == "older log":
        stores.restore_log(copy)
    else:
        stores.lose_log()
    assert stores.fault() == fault
    assert stores.repair()
    assert (stores.fault(), stores.lacks(), stores.repaired(), stores.repair()) == ("", [], {fault}, False)
    last = {int(event.subject): event for event in stores.events()}
    assert [last[key].type for key in (deleted, hidden, new)] == ["article.deleted", "article.hidden", "article.updated"]
    assert last[int(decision.subject)].id == decision.id


@pytest.mark.full
def test_marks_of_a_fault_have_no_producer_id(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    """The cluster may have given that id to the running relay before it went back, and would then drop a mark as a duplicate."""
    factories = {module: Mock(wraps=module.make_producer) for module in (watch, run)}
    for module, factory in factories.items():
        monkeypatch.setattr(module, "make_producer", factory)
    lose_a_post(stores)
    assert stores.repair()
    assert stores.lacks() == []
    for factory in factories.values():
        assert {call.args[0]["enable.idempotence"] for call in factory.call_args_list} == {False}


@pytest.mark.full
def test_doubt_of_a_read_model_is_answered_only_for_a_complete_log(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    def is_answered() -> bool:
        """Run the watch up to its first pause, without a repair."""
        stop = threading.Event()
        with monkeypatch.context() as patch:
            patch.setattr(log_checks, "pending", lambda source: {"search": "doubt"})
            patch.setattr(log_checks, "answer", answer := Mock())
            patch.setattr(watch.LogWatch, "repair", lambda *_: False)
            watch.LogWatch(PUBLISHER).run(Mock(is_set=stop.is_set, wait=lambda seconds: stop.set() or True))
        return answer.called

    copy = stores.copy_log()
    write(stores)
    assert is_answered()
    stores.restore_log(copy)
    with monkeypatch.context() as lagging:  # The log ends early, but the broker gives no proof of a loss.
        lagging.setattr(examining.Examiner, "_is_out_of_range", lambda *_: False)
        assert (is_answered(), position_table.standing().fault) == (False, "")
    assert (is_answered(), position_table.standing().fault) == (False, "older log")
    assert stores.repair() and is_answered()


@pytest.mark.full
def test_older_database_is_left_alone_also_after_the_log_is_lost(stores: Stores) -> None:
    copy = stores.copy_database()
    write(stores)
    stores.restore_database(copy)
    assert (stores.fault(), stores.repair()) == ("older database", False)
    stores.lose_log()
    assert (stores.fault(), stores.repair(), stores.repaired()) == ("older database", False, set())


@either_database
def test_log_that_is_short_in_one_partition_and_ahead_in_another_is_left_alone(stores: Stores) -> None:
    write(stores)
    copy = stores.copy_database()
    write(stores)
    stores.restore_database(copy)
    LogPosition.objects.filter(sent__gt=0).update(sent=100)  # As if this partition had lost its newest events.
    assert stores.fault() == "older log"
    stores.repair()
    assert (stores.fault(), stores.repaired()) == ("older database", set())


@pytest.mark.full
def test_cluster_of_another_board_is_left_alone(stores: Stores) -> None:
    write(stores)
    ours = stores.copy_database()
    stores.restore_database(stores.new_database)
    LogStanding.objects.update(database=uuid.uuid4())
    stores.lose_log()
    write(stores)
    stores.restore_database(ours)
    assert stores.fault() == "lost log"
    stores.repair()
    assert (stores.fault(), stores.repaired()) == ("older database", set())
    assert "is from another database" in str(position_table.describe(position_table.standing()))


@pytest.mark.full
def test_events_that_a_person_has_overridden_do_not_block_a_later_repair(stores: Stores) -> None:
    copy = stores.copy_database()
    write(stores)
    stores.restore_database(copy)
    write(stores)
    assert stores.republish().fault == "older database"
    lose_a_post(stores)
    assert (stores.repair(), stores.fault()) == (True, "")


@pytest.mark.full
@either_database
def test_interrupted_repair_begins_again_and_only_while_no_other_runs(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    write(stores)
    lose_a_post(stores)
    OutboxEvent.objects.all().delete()  # The relay prunes them after a day.
    with monkeypatch.context() as killed:
        killed.setattr(run._Run, "_read_log", Mock(side_effect=KeyboardInterrupt))
        killed.setattr(RepairLease, "close", Mock())
        with pytest.raises(KeyboardInterrupt):
            stores.repair()
    assert (stores.repair(), run.repair_short_log(PUBLISHER, Mock()), stores.fault()) == (False, None, "older log")
    RelayLease.objects.filter(name=repair_lease.NAME).update(expires_ms=0)
    assert (stores.repair(), stores.fault(), stores.lacks()) == (True, "", [])


@pytest.mark.full
@either_database
def test_command_takes_a_running_repair_over(stores: Stores) -> None:
    write(stores)
    lose_a_post(stores)
    results = []
    with stores.relaying(), pytest.raises(RepublishFailed, match="another republish has taken over"):
        run.repair_short_log(PUBLISHER, lambda: results.append(run.republish()))
    assert ([result.fault for result in results], stores.fault(), stores.lacks()) == (["older log"], "", [])


@pytest.mark.full
def test_worker_gives_up_after_the_attempts_of_a_day(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    lose_a_post(stores)
    monkeypatch.setattr(repair_lease, "ATTEMPTS_MAX", 2)
    with monkeypatch.context() as failing:
        failing.setattr(run._Run, "run", Mock(side_effect=RepublishFailed("it fails")))
        worker = watch.LogWatch(PUBLISHER)
        assert [worker.repair(threading.Event()) for _ in range(2)] == [True, False], "it pauses after a failure"
        assert [stores.repair() for _ in range(2)] == [True, False], "a restarted worker has only the attempts that are left"
    assert str(position_table.describe(position_table.standing())).endswith("Run `board republish`")
    stores.republish()
    assert stores.fault() == ""
