"""Tests of storing the notifications that are to be mailed."""

from datetime import timedelta

import pytest
from board_web.accounts.models import User
from board_web.forum.mail import mail_collector
from board_web.forum.mail.models import Frequency, MailItem, Subscription
from servicekit.outbox.publishing import now

pytestmark = [pytest.mark.ci, pytest.mark.usefixtures("database")]


def test_a_subscription_that_ends_meanwhile_costs_nobody_else_a_mail(monkeypatch):
    for number, name in enumerate(("leaver", "stayer"), start=1):
        address = f"{name}@example.org"
        user = User.objects.create(id=number, name=name, folded_name=name, email=address, created_at=now())
        since = now() - timedelta(hours=1)
        Subscription.objects.create(
            user=user, frequency=Frequency.DAILY, confirmed_email=address, since=since, unsubscribe_key=name
        )
    unit_of_work = mail_collector.unit_of_work

    def after_the_deletion():
        Subscription.objects.filter(pk=1).delete()
        return unit_of_work()

    monkeypatch.setattr(mail_collector, "unit_of_work", after_the_deletion)
    notification = {"created_at": now().isoformat(), "kind": "comment", "is_bulk": False, "cause": "comment:1"}
    mail_collector._store([notification | {"user_id": user_id} for user_id in ("1", "2")])
    assert list(MailItem.objects.values_list("subscription_id", flat=True)) == [2]
