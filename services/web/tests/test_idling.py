"""Tests that each row for which a sleeping component of the worker polls wakes the worker when it is saved."""

from typing import Any
from unittest.mock import Mock

import pytest
from board_web.accounts.models import Departure, User
from board_web.forum.mail.models import MailServer
from board_web.forum.moderation import reports
from board_web.forum.moderation.models import Removal, Report
from django.db import transaction
from django.db.models.signals import post_save
from servicekit.outbox import idling


@pytest.fixture
def wake(database: Any, monkeypatch: pytest.MonkeyPatch) -> Mock:
    monkeypatch.setattr(idling._idling, "wake", wake := Mock())
    return wake


@pytest.mark.parametrize("model", [User, Report, Removal, Departure, MailServer])
def test_a_saved_row_wakes_the_worker_after_the_commit(wake: Mock, model: Any) -> None:
    with transaction.atomic():
        post_save.send(model, instance=model(), created=True, raw=False, using="default", update_fields=None)
        assert not wake.called
    assert wake.called


def test_closed_reports_wake_the_worker(wake: Mock) -> None:
    reports.close_about(User(id=1))
    assert wake.called
