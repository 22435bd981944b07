"""Sends the notification service the list of staff, the open reports and the accounts that wait for approval.

That service needs them to notify staff. This periodic job runs in the leading worker process. It sends the whole state whenever
that changes, so an outage loses nothing and repeats are harmless.
"""

import threading
import time

from django.conf import settings
from servicekit.envelope import format_time
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.moderation.models import Report
from board_web.forum.notifications import service
from board_web.shared.clients.board import Json
from board_web.shared.clients.http import Refused

INTERVAL_SECONDS = 3.0
# The service may have lost its database, so an unchanged state is repeated this often.
REPEAT_SECONDS = 60.0
STAFF_MAX, REPORTS_MAX = 1000, 100  # The service has the same limits.


class StaffSync(LeaderPeriodic):
    """Sends the ids of staff, and the ids and times of the newest open reports and waiting accounts."""

    name = "staff notifications"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, initial_delay_seconds=INTERVAL_SECONDS, errors=(Refused, Unavailable))
        self._sent: Json = {"user_ids": [], "reports": [], "applicants": []}
        self._repeat_at = time.monotonic() + REPEAT_SECONDS

    def is_standby(self) -> bool:
        return "notification" in settings.SERVICES_OFF or super().is_standby()

    def needs_polling(self) -> bool:
        return False  # Saving a user or a report wakes the worker, and so does closing a report.

    def run_once(self, stop: threading.Event) -> None:
        staff = User.objects.filter(is_staff=True).order_by("id").values_list("id", flat=True)[:STAFF_MAX]
        reports = Report.objects.filter(is_open=True).order_by("-id").values_list("id", "created_at")[:REPORTS_MAX]
        applicants = User.objects.filter(is_waiting=True).order_by("-id").values_list("id", "created_at")[:REPORTS_MAX]
        state = {
            "user_ids": list(map(str, staff)),
            "reports": [{"id": str(key), "created_at": format_time(at)} for key, at in reports],
            "applicants": [{"id": str(key), "created_at": format_time(at)} for key, at in applicants],
        }
        if state != self._sent or time.monotonic() >= self._repeat_at:
            service.ask_as_service("PUT", "staff", state)
            self._sent, self._repeat_at = state, time.monotonic() + REPEAT_SECONDS


def make_staff_sync() -> StaffSync:
    return StaffSync()
