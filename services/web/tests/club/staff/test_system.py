"""Tests of the staff's system page, which reports the health of the board: services, backups, purges, disk and mail.

`server` is a real Valkey. The `board` command line tool keeps the purge's `History` in a `Record`, and leaves `notes` about the
last backup and purge, which this page reads.
"""

import json
import os
import shutil
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

import pytest
from board_cli.deployment.purge_record import History, Record
from board_cli.running.clients import notes
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.club.staff import health_parts
from board_web.forum.mail.models import ResetMail
from board_web.forum.moderation.models import Kind
from board_web.forum.moderation.reports import report
from board_web.kafka.console.snapshots import Snapshot
from board_web.shared.clients import http
from django.utils import timezone
from page_visitor import Visitor
from peers.valkey import ValkeyServer
from servicekit.outbox.publishing import unit_of_work
from servicekit.rest.problems import Unavailable
from tinykraft_cluster.values import Broker, Cluster, Group, Member, Partition, Quorum

DAY, GIB = 24 * 3600, 1 << 30
GROUPS = ("popular", "read-view", "search", "notification")  # The Kafka consumer groups.


def stub_cluster(monkeypatch: pytest.MonkeyPatch, *, dead: int = 0, idle: str = "", age_ms: int = 0, **changes: Any) -> None:
    """Stub the snapshot of the Kafka cluster that the page reads, with three brokers and all groups.

    `dead` is the id of a broker that does not answer, `idle` a group without members, and `age_ms` the age of the snapshot.
    `changes` replace fields of the cluster.
    """
    brokers = {number: Broker(number, host="host", port=1, fenced=False, answers=number != dead) for number in (1, 2, 3)}
    member = Member(member_id="a", client_id="b", host="c")
    groups = {name: Group(name, "Stable", coordinator=1, members=(member,)) for name in GROUPS}
    groups[idle] = Group(idle, "Empty", coordinator=1)
    cluster = Cluster(brokers=brokers, quorum=Quorum(1, 1, ()), groups=groups, groups_complete=True)
    snapshot = Snapshot(age_ms, replace(cluster, **changes))
    monkeypatch.setattr(health_parts.snapshots, "shown", lambda request: snapshot)


@pytest.fixture
def page_text(
    join: Callable[..., Visitor],
    services: BoardServices,
    server: ValkeyServer,
    settings: Any,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> Callable[..., str]:
    """Return a function that reads the text of this or another page. The board is healthy unless the test changes that."""
    settings.DATA_DIRECTORY = str(tmp_path)
    settings.VALKEY_URL = server.url
    settings.NOTIFICATION_URL = f"{services.url}/bell"
    usual_answer = services.answer
    monkeypatch.setattr(
        services, "answer", lambda request: {"status": "ok"} if request.path == "/readyz" else usual_answer(request)
    )
    # `os.stat` makes the stub raise for a missing directory, as the real function does.
    monkeypatch.setattr(shutil, "disk_usage", lambda path: os.stat(path) and SimpleNamespace(free=30 * GIB, total=40 * GIB))
    monkeypatch.setattr(http, "_breaker", http.CircuitBreaker())
    stub_cluster(monkeypatch)
    Record(tmp_path).store_schedule(DAY)  # The interval of the purge. 0 turns it off.
    notes.show_purge_on_health_page(tmp_path)
    staff = join("olga", is_staff=True, language="en")
    notes.note_backup(tmp_path, time.time(), is_complete=True)
    return lambda path="/mod/system": " ".join(staff.get(path).text.split())


def test_only_staff_can_open_the_system_page(join: Callable[..., Visitor], guest: Visitor) -> None:
    assert (guest.get("/mod/system").status, join("mina").get("/mod/system").status) == (302, 403)


def test_healthy_board_needs_no_attention(page_text: Callable[[], str]) -> None:
    text = page_text()
    assert "The board is well." in text and "30.0 GB of 40.0 GB are free." in text and "Console" in text
    assert "Needs attention" not in text and "Unknown" not in text


def test_a_service_that_is_off_needs_no_attention(
    page_text: Callable[[], str], services: BoardServices, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.down = {"search"}
    stub_cluster(monkeypatch, idle="search")
    assert "Not responding: Search." in page_text()
    settings.SERVICES_OFF = ("search", "notification")
    text = page_text()
    assert "The board is well." in text and "Search and notifications are off." in text


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("", "No backup is on record."),
        ('{"at": "yesterday"}', "No backup is on record."),
        ('{"at": 1700000000, "is_complete": true}', "more than two days old: 2023-11-15 07:13 KST."),
    ],
)
def test_missing_or_old_backup_needs_attention(page_text: Callable[[], str], tmp_path: Path, content: str, expected: str) -> None:
    (tmp_path / "notes" / "backup.json").write_text(content)
    text = page_text()
    assert expected in text and "1 thing needs your attention." in text and "board backup ~/board-" in text


def test_the_overview_shows_what_needs_attention(
    page_text: Callable[..., str], tmp_path: Path, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("board_web.club.staff.overview.WAIT_SECONDS", health_parts.DEADLINE_SECONDS)  # For a busy machine.
    assert "Completed: Back up" not in page_text("/mod/overview")  # Nobody has a copy of the nightly backup.
    notes.note_manual_backup(tmp_path, time.time(), None, is_complete=True)
    text = page_text("/mod/overview")
    assert "Nothing is waiting" in text and "Completed: Back up" in text
    (tmp_path / "notes" / "backup.json").unlink()
    services.down.add("comment")
    text = page_text("/mod/overview")
    assert "No backup is on record." in text and "Not responding: Comments." in text
    assert "Nothing is waiting" not in text and "Completed: Back up" not in text and "are free" not in text


def test_the_overview_does_not_wait_for_a_part_that_hangs(page_text: Callable[..., str], monkeypatch: pytest.MonkeyPatch) -> None:
    released = threading.Event()
    monkeypatch.setattr(health_parts, "check_valkey", lambda: released.wait(30))
    monkeypatch.setattr("board_web.club.staff.overview.WAIT_SECONDS", 0.05)
    try:
        assert "A part of the board is slow to respond." in page_text("/mod/overview")
    finally:
        released.set()


def test_commands_name_the_data_directory(page_text: Callable[..., str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BOARD_DATA_OPTION", " --data /srv/club")
    shutil.rmtree(tmp_path / "notes")
    assert "./board backup --data /srv/club ~/board-" in page_text() and "./board purge --data /srv/club" in page_text()
    assert "./board seed --data /srv/club" in page_text("/")


def test_failed_nightly_backup_is_reported_until_the_next_backup(page_text: Callable[[], str], tmp_path: Path) -> None:
    for lacks_space, advice in ((True, "disk is too full"), (False, "log/backup.log")):
        notes.note_failed_backup(tmp_path, lacks_space=lacks_space)
        assert "The nightly backup failed" in (text := page_text()) and advice in text
    notes.note_backup(tmp_path, time.time(), is_complete=True)
    assert "The board is well." in page_text()


def test_a_backup_from_before_the_set_up_does_not_count(
    page_text: Callable[..., str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    notes.note_backup(tmp_path, time.time() - 600, is_complete=True)
    notes.note_manual_backup(tmp_path, time.time() - 600, None, is_complete=True)
    assert "older than the board’s set-up" in (text := page_text()) and "Needs attention" not in text
    assert "Completed: Back up" not in page_text("/mod/overview")
    monkeypatch.setattr("board_web.club.staff.health_notes.SET_UP_BACKUP_SECONDS", 0)
    assert "1 thing needs your attention." in page_text()


def test_incomplete_backup_is_reported(page_text: Callable[[], str], tmp_path: Path) -> None:
    notes.note_backup(tmp_path, time.time(), is_complete=False)
    assert "lacks pictures or files" in page_text()


def test_each_state_of_the_purge_is_described(page_text: Callable[[], str], tmp_path: Path) -> None:
    record = Record(tmp_path)
    assert "is not due yet" in page_text()
    for history, expected in (
        (History(erased_until=time.time()), "is erased from the disk"),
        (History(tried_at=time.time(), failures=1, problem="a broker has refused"), "The purge failed at"),
    ):
        record.store_history(history)
        notes.show_purge_on_health_page(tmp_path)
        # The page does not show the technical cause of a failure.
        assert expected in page_text() and "broker" not in page_text()
    record.store_history(History())
    record.store_schedule(0)
    notes.show_purge_on_health_page(tmp_path)
    assert "is turned off" in page_text()
    (tmp_path / "notes" / "purge.json").write_text(json.dumps({"erased_until": 0, "failed_at": 0, "overdue_at": time.time() - 1}))
    assert "The purge is overdue" in page_text()


def test_in_kubernetes_backup_and_purge_states_are_read_from_valkey(
    page_text: Callable[[], str], settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.HELM_RELEASE, settings.DATA_DIRECTORY = "club", ""
    monkeypatch.setenv("BOARD_IN_KUBERNETES", "club")
    monkeypatch.setenv("VALKEY_URL", settings.VALKEY_URL)
    text = page_text()
    # Backup, purge and disk are unknown at first. In Kubernetes the notes go to Valkey, and then only the disk stays unknown.
    assert text.count("Unknown") == 3 and "not everything could be checked" in text and "deploy/club-commands" in text
    Record(tmp_path).store_history(History(erased_until=time.time()))
    notes.show_purge_on_health_page(tmp_path)
    notes.note_backup(tmp_path, time.time(), is_complete=True)
    text = page_text()
    assert text.count("Unknown") == 1 and "cannot be measured" in text


def test_low_disk_failing_mail_and_open_reports_need_attention(
    page_text: Callable[[], str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=GIB, total=40 * GIB))
    ResetMail.objects.create(
        task_id=uuid4(),
        created_at=timezone.now(),
        user_ids=[],
        language="en",
        due_at=timezone.now(),
        failure="the server answered 535 <b>no</b>",
    )
    with unit_of_work():
        report(User.objects.get(), Kind.ARTICLE, 5, writer_id=7, reason="spam", note="")
    text = page_text()
    assert "3 things need your attention." in text and "enlarge the disk" in text
    assert "535 &lt;b&gt;no" in text and "1 reported post or comment is waiting" in text


def test_parts_that_are_down_are_named(
    page_text: Callable[[], str], services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.down, services.unsent = {"comment"}, 1  # One event has long been waiting in an outbox.
    stub_cluster(monkeypatch, dead=2, idle="search")
    text = page_text()
    # Search is down because its group has no members. "Delivery of changes" is the page's name for the brokers.
    assert "Not responding: Comments, Search, Delivery of changes." in text and "waited for over a minute" in text


def test_state_of_brokers_and_consumers_is_unknown_without_a_fresh_snapshot(
    page_text: Callable[[], str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def no_snapshot(request: object) -> None:
        raise Unavailable("nobody has looked")

    stub_cluster(monkeypatch, idle="search", age_ms=60_000)
    assert "it is not known whether" in page_text()
    stub_cluster(monkeypatch, quorum=None)
    assert "it is not known whether" in page_text()
    stub_cluster(monkeypatch, partitions={("orders", 0): Partition("orders", 0, None, 1, (1,), ())})  # It has no leader.
    assert "it is not known whether" in page_text()
    monkeypatch.setattr(health_parts.snapshots, "shown", no_snapshot)
    assert "it is not known whether" in page_text()


@pytest.mark.ci
def test_services_that_hang_share_one_deadline(
    page_text: Callable[[], str], services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health_parts, "DEADLINE_SECONDS", 0.2)
    services.delay_seconds = 1.0
    with ThreadPoolExecutor(http.CONNECTIONS) as threads:
        monkeypatch.setattr(http, "_threads", threads)
        assert "Not responding: Posts, Comments, Lists of posts, Popular posts, Search, Notifications" in page_text()
