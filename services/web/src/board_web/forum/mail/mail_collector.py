"""A background worker component that fetches new notifications from their service, and enqueues tasks to mail them.

A notification is acknowledged only after its unique `MailItem` is stored, so a crash neither loses nor duplicates any.
"""

import threading
from datetime import datetime, timedelta

from django.conf import settings
from django.db.models import Q
from servicekit.db.pruning import Pruning
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest.problems import Unavailable

from board_web.forum.mail import mail_status, smtp, subscriptions
from board_web.forum.mail.models import Frequency, MailItem, SentMail, Subscription
from board_web.forum.mail.notification_mail import AGE_MAX, begin_batch
from board_web.forum.notifications import service
from board_web.forum.notifications.kinds import kind_named
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import Refused

INTERVAL_SECONDS = 2.0


class MailCollector(LeaderPeriodic):
    """Polls the notification service from the leading worker process. It is idle on a board without a mail server."""

    name = "mail"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, initial_delay_seconds=INTERVAL_SECONDS, errors=(Refused, Unavailable))
        # Old items are deleted only after AGE_MAX, when their notifications are too old to be mailed again.
        # An item that still waits for a sending limit stays.
        self._pruning = Pruning(
            AGE_MAX + timedelta(days=1), {MailItem: "at", SentMail: "waits_until"}, only={MailItem: Q(due_at=None)}
        )
        self._problem: str | None = None
        self._has_server = False

    def is_standby(self) -> bool:
        self._has_server = smtp.load() is not None
        return not self._has_server or super().is_standby()

    def needs_polling(self) -> bool:
        return self._has_server

    def warning(self) -> str | None:
        return None if self.has_handed_over else self._problem  # After a handover, another process is the leader.

    def run_once(self, stop: threading.Event) -> bool:
        self._problem = mail_status.problem()
        self._pruning.prune_if_due()
        if "notification" in settings.SERVICES_OFF:  # A batch would need that service too.
            return False
        found = service.ask_as_service("GET", "mail")
        if found["items"]:
            _store(found["items"])
            service.ask_as_service("POST", "mail", {"ids": [notification["id"] for notification in found["items"]]})
        begin_batch(is_bulk=False)  # Enqueues a task for the items that are due. Bulk mail, such as digests, has its own.
        begin_batch(is_bulk=True)
        return bool(found["has_more"])  # True runs the next round at once.


def _store(notifications: list[Json]) -> None:
    user_ids = {int(notification["user_id"]) for notification in notifications}
    subscribers = Subscription.objects.select_related("user").in_bulk(user_ids)
    items = []
    for notification in notifications:
        subscription, at = subscribers.get(int(notification["user_id"])), datetime.fromisoformat(notification["created_at"])
        if subscription is None or (subscription.is_limited and not kind_named(notification.get("kind", "")).is_in_limited_mail):
            continue
        if subscription.is_active and at >= max(subscription.since, now() - AGE_MAX):
            due_at = subscriptions.next_mail_at(subscription.frequency)
            is_bulk = notification["is_bulk"] or subscription.frequency == Frequency.DAILY
            items.append(MailItem(subscription=subscription, cause=notification["cause"], at=at, is_bulk=is_bulk, due_at=due_at))
    if items:
        with unit_of_work():
            # A member may have unsubscribed since. The lock keeps the others' subscriptions until the commit.
            locked = Subscription.objects.select_for_update().filter(pk__in=subscribers).order_by("pk")
            remaining = set(locked.values_list("pk", flat=True))
            MailItem.objects.bulk_create([item for item in items if item.subscription.pk in remaining], ignore_conflicts=True)


def make_mail_collector() -> MailCollector:
    return MailCollector()
