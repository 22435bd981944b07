"""Tests several consumer groups on one database, and what happens when the code renames a group or moves a handler."""

import io
from datetime import UTC, datetime

import pytest
from django.core.management import CommandError, call_command
from django.db import connection
from servicekit.consuming.dead_letters import Failure
from servicekit.consuming.positions import StartRefused, Step
from servicekit.consuming.replaying import StillFails
from servicekit.envelope import Envelope, encode
from servicekit.inbox import Record, handles, handling, letters
from servicekit.inbox.handling import make_inbox
from servicekit.inbox.management.commands import inbox_groups
from servicekit.inbox.models import ClosedLetter, ConsumedEvent, ConsumedPosition, ConsumerGroup, DeadLetter
from servicekit.testing import deliver
from servicekit.worker.processes import make_worker

pytestmark = pytest.mark.usefixtures("database")
on_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
DEFAULT, PLACE = "sample_service-inbox", ("orders", 0)
calls = []


def bill(event):
    calls.append(("bill", event.id))


def mail(event):
    calls.append(("mail", event.id))


def ship(event):
    calls.append(("ship", event.id))


@pytest.fixture(autouse=True)
def no_handlers(monkeypatch):
    monkeypatch.setattr(handling, "_handlers", {})
    monkeypatch.setattr(inbox_groups, "import_or_warn", lambda: None)
    calls.clear()


def deploy(*default, **groups):
    """Replace the project's handlers, as a new release does."""
    handling._handlers.clear()
    for group, handlers in {None: default, **groups}.items():
        for handler in handlers:
            handles("placed", topic="orders", group=group)(handler)


def placed(event_id, source="shop"):
    return Envelope(event_id, source, "placed", 1, datetime.now(UTC), "7", None, None, "c", {}, topic="orders")


def read(group, *event_ids):
    """Start a group as its worker does, and let it read these events. Returns its position afterwards."""
    inbox = make_inbox(group)
    inbox.store.adopt()
    position = inbox.store.begin([PLACE])[PLACE]
    for position, event_id in enumerate(event_ids, position):  # noqa: B020
        inbox.apply(Step(*PLACE, position, position + 1), placed(event_id))
    return inbox.store.positions([PLACE])[PLACE]


def command(*arguments):
    call_command("inbox_groups", *arguments, stdout=(out := io.StringIO()))
    return out.getvalue().replace(f"{__name__}.", "").splitlines()


@pytest.mark.parametrize("event_id", ["e-1", "e" * 255, "e" * 300, "\x1f2:e", "100%"], ids=range(5))
def test_each_group_has_its_own_positions_and_duplicates(event_id):
    deploy(ship, billing=[bill], mailing=[mail])
    assert (read("billing", event_id, event_id), read("mailing", event_id), read(DEFAULT, event_id, event_id, "x")) == (2, 1, 3)
    assert calls == [("bill", event_id), ("mail", event_id), ("ship", event_id), ("ship", "x")]


def test_a_failing_group_does_not_undo_another():
    deploy(billing=[lambda event: ClosedLetter.objects.create(digest=event.id)], mailing=[lambda event: 1 / 0])
    with pytest.raises(ZeroDivisionError):
        deliver(placed("e-1"))
    assert ClosedLetter.objects.get().digest == "e-1"
    assert deliver(placed("e-2"), group="billing").id == "e-2"


def test_rows_of_an_earlier_release_belong_to_the_default_group():
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO consumed_position (topic, partition, next) VALUES ('orders', 0, 5)")
    ConsumedEvent.objects.create(event_id="e-1", source="shop")
    deploy(bill, mail)
    assert (read(DEFAULT, "e-1", "e-2"), calls) == (7, [("bill", "e-2"), ("mail", "e-2")])


def test_an_upgrade_that_also_adds_a_group_asks_whether_its_handler_is_new():
    ConsumedPosition.objects.create(topic="orders", partition=0, next=5)
    deploy(bill, mailing=[mail])
    with pytest.raises(StartRefused, match=f"inbox_groups --copy {DEFAULT} mailing"):
        read(DEFAULT)
    command("--accept")
    assert (read(DEFAULT), read("mailing")) == (5, 0)


def test_a_renamed_group_is_refused_until_the_command_renames_it(settings):
    deploy(bill)
    read(DEFAULT, "e-1")
    running = make_inbox()
    assert running.group_id
    settings.INBOX_GROUP = "billing"
    with pytest.raises(StartRefused, match=f"inbox_groups --rename {DEFAULT} billing"):
        read("billing", "e-1")
    assert command("--rename", DEFAULT, "billing") == ["billing: bill"]
    running.apply(Step(*PLACE, 1, 2), placed("e-2"))  # A worker with the old name may go on until it is replaced.
    assert (read("billing", "e-1", "e-2", "e-3"), calls) == (5, [("bill", "e-1"), ("bill", "e-2"), ("bill", "e-3")])


@pytest.mark.parametrize("source", [DEFAULT, "billing"])
def test_a_handler_that_moves_to_a_new_group_stops_all_groups_until_it_is_copied(source):
    deploy(**{source: [bill, mail]})
    read(source, "e-1", "e" * 300)
    calls.clear()
    deploy(**{source: [bill], "mailing": [mail]})
    for group in (source, "mailing"):  # If the old group went on, the moved handler would miss those events.
        with pytest.raises(StartRefused, match=f"inbox_groups --copy {source} mailing"):
            read(group, "e-2")
    command("--copy", source, "mailing")
    deploy(**{source: [bill, mail]})
    with pytest.raises(StartRefused):  # A worker with the earlier code has started again.
        read(source, "e-2")
    deploy(**{source: [bill], "mailing": [mail]})
    assert (read("mailing", "e-1", "e" * 300, "e-2"), read(source, "e-2")) == (5, 3)
    assert calls == [("mail", "e-2"), ("bill", "e-2")]


@on_sqlite
@pytest.mark.parametrize("is_upgrade", [False, True])
def test_each_part_of_a_group_that_is_split_in_three_needs_its_copy(is_upgrade):
    deploy(ship, bill, mail)
    read(DEFAULT, "e-1")
    if is_upgrade:
        ConsumerGroup.objects.all()._raw_delete("default")
    deploy(ship, billing=[bill], mailing=[mail])
    for group in ("billing", "mailing"):
        with pytest.raises(StartRefused, match=f"--copy {DEFAULT} {group}"):
            read("mailing")
        command("--copy", DEFAULT, group)
    assert ([read(group, "e-1") for group in (DEFAULT, "billing", "mailing")], len(calls)) == ([2, 2, 2], 3)


def add_letter(group):
    position = read(group)
    record = Record("orders", encode(placed("dead")), b"7", offset=position)
    make_inbox(group).store.skip_with_letter(Step(*PLACE, position, position + 1), record, Failure("it failed", "placed"))


@on_sqlite
def test_a_dead_letter_waits_for_a_handler_that_has_moved_to_a_new_group():
    deploy(bill, mail)
    add_letter(DEFAULT)
    deploy(bill, mailing=[mail])
    with pytest.raises(StillFails, match="--copy"):
        letters.replay(DeadLetter.objects.get())
    command("--copy", DEFAULT, "mailing")
    for letter in DeadLetter.objects.all():
        letters.replay(letter)
    assert sorted(calls) == [("bill", "dead"), ("mail", "dead")]


@on_sqlite
def test_a_move_between_running_groups_is_not_accepted_before_the_dead_letters_are_closed():
    deploy(billing=[bill, ship], mailing=[mail])
    add_letter("billing")
    deploy(billing=[bill], mailing=[mail, ship])
    with pytest.raises(CommandError, match="has dead letters"):
        command("--accept")
    DeadLetter.objects.all().delete()
    assert command("--accept")[-1] == "mailing (not started yet): mail, ship"


@on_sqlite
def test_no_group_is_copied_without_the_dead_letters_of_an_earlier_release(monkeypatch):
    monkeypatch.setattr(inbox_groups, "import_or_warn", lambda: "no broker responds")
    deploy(bill, mailing=[mail])
    with pytest.raises(CommandError, match="needs all dead letters, but no broker responds"):
        command("--copy", DEFAULT, "mailing")


@on_sqlite
def test_a_service_of_the_board_has_one_group_and_its_dead_letters_in_the_console(settings):
    settings.CONSOLE_HAS_DEAD_LETTERS = True
    deploy(bill, mailing=[mail])
    with pytest.raises(CommandError, match="has one consumer group"):
        call_command("worker")
    with pytest.raises(CommandError, match="in the board's console"):
        call_command("dead_letters", "--replay", "all")


@on_sqlite
def test_a_handler_that_moves_between_running_groups_is_refused():
    deploy(billing=[bill, ship], mailing=[mail])
    read("billing", "e-1"), read("mailing")
    deploy(billing=[bill], mailing=[mail, ship])
    with pytest.raises(StartRefused, match="until neither group has lag"):
        read("mailing")


@on_sqlite
def test_new_and_renamed_handlers_need_no_command():
    deploy(bill)
    read(DEFAULT, "e-1")
    deploy(ship)
    assert read(DEFAULT) == 1
    deploy(ship, mailing=[mail])
    assert command() == ["mailing (not started yet): mail", f"{DEFAULT}: ship"]
    assert (read("mailing", "e-1"), calls[-1]) == (1, ("mail", "e-1"))


@pytest.mark.parametrize("retired", [DEFAULT, "billing"])
def test_deleting_a_group_leaves_the_others(retired):
    (kept,) = {DEFAULT, "billing"} - {retired}
    deploy(**{retired: [bill], kept: [mail]})
    read(retired, "e-1"), read(kept, "e-1")
    running = make_inbox(retired)
    assert running.group_id
    with pytest.raises(CommandError, match="still has handlers"):
        command("--delete", retired)
    deploy(**{kept: [mail]})
    assert command("--delete", retired) == [f"{kept}: mail"]
    with pytest.raises(StartRefused, match="was deleted"):
        running.store.begin([PLACE])
    assert [model.objects.count() for model in (ConsumerGroup, ConsumedPosition, ConsumedEvent)] == [1, 1, 1]
    assert (read(kept, "e-1"), len(calls)) == (2, 2)


@on_sqlite
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--rename", "biling", "x"], "has no group biling; it has billing, mailing"),
        (["--rename", "billing", "mailing"], "has positions of its own"),
        (["--rename", "billing", "a b"], "ASCII letters"),
        (["--copy", "billing", "mailing"], "has positions of its own"),
        (["--copy", "billing", "other"], "that has a handler"),
    ],
)
def test_the_command_explains_a_mistake(arguments, message):
    deploy(billing=[bill], mailing=[mail])
    read("billing", "e-1"), read("mailing")
    with pytest.raises(CommandError, match=message):
        command(*arguments)
    assert (read("billing"), read("mailing")) == (1, 0)


@on_sqlite
@pytest.mark.parametrize("name", ["", "two words", "메일", "x" * 201, ["a"]], ids=range(5))
def test_a_name_that_cannot_be_in_a_topics_name_is_refused(name):
    with pytest.raises(ValueError, match="a group's name has"):
        handles("placed", topic="orders", group=name)


@on_sqlite
def test_a_worker_runs_all_groups_or_those_that_it_is_told():
    deploy(ship, billing=[bill], mailing=[mail])
    assert [group for group, _ in make_worker().subscriptions()] == ["billing", "mailing", DEFAULT]
    assert [group for group, _ in make_worker(["mailing"]).subscriptions()] == ["mailing"]
    with pytest.raises(CommandError, match="no handler is in the group mail; the groups are: billing, mailing"):
        call_command("worker", "--group", "mail")
