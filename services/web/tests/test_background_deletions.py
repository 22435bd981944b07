"""Tests that web's background jobs keep what becomes needed after they have chosen it. services/deletions.md lists the jobs."""

import uuid
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from board_web.accounts import expiry
from board_web.accounts.models import Attempts, Invitation, Revocation, User
from board_web.club.personal import export_files
from board_web.club.personal.models import Export
from board_web.club.personal.retry_sweeper import RetrySweeper
from board_web.forum.counting.models import CountedBatch
from board_web.forum.mail import subscriptions
from board_web.forum.mail.models import ConfirmationMail, Frequency, MailBatch, MailItem, ResetMail, SentMail
from board_web.forum.notifications import blocks, service
from board_web.forum.notifications.models import ChangedBlocks
from board_web.forum.visits.models import Visit
from django.contrib.sessions.models import Session
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.db.models.deletion import Collector
from interleaving import just_before
from servicekit.outbox.publishing import now, unit_of_work

pytestmark = pytest.mark.usefixtures("database")
YEAR = timedelta(days=365)


@pytest.fixture(autouse=True)
def _uploads(settings: Any, tmp_path: Path) -> None:
    settings.MEDIA_ROOT = tmp_path / "uploads"


@pytest.fixture
def user() -> User:
    return User.objects.create(id=1, name="mina", folded_name="mina", created_at=now())


def assert_stays_if_renewed(row: Any, time_field: str, job: Any) -> None:
    rows = type(row).objects.filter(pk=row.pk)
    with just_before("DELETE FROM", type(row), lambda: rows.update(**{time_field: now() + YEAR})):
        job()
    assert rows.exists()


def test_what_is_renewed_during_the_hourly_sweep_stays() -> None:
    past = now() - YEAR
    assert_stays_if_renewed(Session.objects.create(session_key="a", expire_date=past), "expire_date", expiry.sweep)
    assert_stays_if_renewed(Attempts.objects.create(subject="a", count=1, ends_at=past), "ends_at", expiry.sweep)
    assert_stays_if_renewed(Revocation.objects.create(user_id=1, generation=1, revoked_at=past), "revoked_at", expiry.sweep)
    assert_stays_if_renewed(Invitation.objects.create(digest="a", expires_at=past), "expires_at", expiry.sweep)


def test_a_task_that_is_renewed_during_the_sweep_stays(user: User) -> None:
    reset_mail = ResetMail.objects.create(task_id=uuid.uuid4(), created_at=now(), user_ids=[])
    assert_stays_if_renewed(reset_mail, "due_at", RetrySweeper().sweep)
    export = Export.objects.create(task_id=uuid.uuid4(), created_at=now() - YEAR, user=user)
    assert_stays_if_renewed(export, "created_at", RetrySweeper().sweep)


def test_django_deletes_the_other_expiring_rows_in_one_statement() -> None:
    """With a cascade or a signal, Django would select the rows first, and then delete them by id without the condition."""
    for model in (MailItem, SentMail, MailBatch, Visit, CountedBatch):
        assert Collector("default").can_fast_delete(model.objects.all()), model


def test_the_file_of_an_export_that_is_made_during_the_sweep_stays(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    task_id = uuid.uuid4()
    name = f"{export_files.DIRECTORY}/{task_id.hex}.json"
    stray = default_storage.save(f"{export_files.DIRECTORY}/stray.json", ContentFile(b"{}"))
    listed = export_files.listed

    def export_and_list(*arguments: Any) -> Any:
        Export.objects.create(task_id=task_id, created_at=now(), due_at=now(), user=user)
        default_storage.save(name, ContentFile(b"{}"))
        return listed(*arguments)

    monkeypatch.setattr(export_files, "listed", export_and_list)
    export_files.remove_strays()
    assert default_storage.exists(name) and not default_storage.exists(stray)


def test_a_finished_task_does_not_delete_the_row_that_has_replaced_its_own(user: User) -> None:
    subscription = subscriptions.choose(user, frequency=Frequency.NEVER)

    def ask() -> None:
        with unit_of_work():
            ConfirmationMail.objects.all().delete()
            subscriptions.CONFIRMATIONS.begin(ConfirmationMail(subscription=subscription))

    ask()
    with just_before("DELETE FROM", ConfirmationMail, ask):
        subscriptions.CONFIRMATIONS.attempt(ConfirmationMail.objects.get().task_id)
    assert ConfirmationMail.objects.get().due_at is not None


def test_blocks_that_change_while_they_are_sent_stay_pending(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    def change(*_: object) -> None:
        ChangedBlocks.objects.all().delete()
        ChangedBlocks.objects.create(user=user)

    change()
    monkeypatch.setattr(service, "blocks_set", change)
    blocks.send(user)
    assert ChangedBlocks.objects.exists()
