"""`manage.py mail_status`: print as JSON why mail is stuck. `board status` runs it if it cannot reach the worker."""

import json
from typing import Any

from django.core.management.base import BaseCommand

from board_web.forum.mail import mail_status


class Command(BaseCommand):
    help = "Say why the mail server has not taken a waiting mail."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def handle(self, *args: Any, **options: Any) -> None:
        self.stdout.write(json.dumps({"problem": mail_status.problem()}))
