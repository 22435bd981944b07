"""The pages of dead letters and of positions in Django's admin. They read only the inbox's database."""

import contextvars
import time
from typing import Any

from django.contrib import admin, messages
from django.db.models import BinaryField, QuerySet
from django.db.models.functions import Substr
from django.http import HttpRequest
from django.utils.text import Truncator

from servicekit.admin_pages import (
    SHOWN_BYTES_MAX,
    FailuresAdmin,
    ReadOnlyAdmin,
    as_text,
    bytes_as_text,
    register,
    values_filter,
)
from servicekit.inbox.letter_rows import open_letters
from servicekit.inbox.models import ConsumedPosition, DeadLetter, database

# A request starts no further retry after this time, so that it ends within the usual timeouts of servers and proxies.
RETRY_SECONDS = 10.0
FAILURES_SHOWN_MAX = 5
LISTED_KEY_MAX = 40
LISTED_REASON_MAX = 200
_GROUP_FILTER, _TOPIC_FILTER = values_filter("group__name", "group"), values_filter("topic", "topic")


class DeadLetterAdmin(FailuresAdmin):
    """Lists the open dead letters of all groups. A retry calls the group's handlers in the web process."""

    list_display = ("place", "group_name", "type", "short_key", "short_reason", "failed_at")
    list_filter = (
        _GROUP_FILTER,
        _TOPIC_FILTER,
        values_filter("type", "type"),
        values_filter("handler", "handler"),
        values_filter("cause", "cause"),
        "failed_at",
    )
    search_fields = ("reason",)
    search_help_text = "Search in the reasons."
    ordering = ("failed_at", "id")
    sortable_by = ("failed_at",)
    fields = readonly_fields = (
        "place",
        "group_name",
        "type",
        "handler",
        "failed_at",
        "whole_reason",
        "whole_key",
        "payload",
        "header_text",
        "traceback_text",
    )

    def get_queryset(self, request: HttpRequest) -> QuerySet[DeadLetter]:
        letters = open_letters().select_related("group").defer("key", "value", "headers", "traceback")
        return letters.annotate(key_start=Substr("key", 1, LISTED_KEY_MAX, output_field=BinaryField()))

    @admin.display(description="group")
    def group_name(self, letter: DeadLetter) -> str:
        return letter.group.name

    @admin.display(description="key")
    def short_key(self, letter: Any) -> str:
        return as_text(bytes(letter.key_start or b"").decode(errors="backslashreplace"))

    @admin.display(description="reason")
    def short_reason(self, letter: DeadLetter) -> str:
        return Truncator(letter.reason).chars(LISTED_REASON_MAX)

    @admin.display(description="reason")
    def whole_reason(self, letter: DeadLetter) -> str:
        return as_text(letter.reason)

    @admin.display(description="key")
    def whole_key(self, letter: DeadLetter) -> str:
        return bytes_as_text(letter, "key")

    def payload(self, letter: DeadLetter) -> str:
        return bytes_as_text(letter, "value") if letter.is_whole else "(it was too large for its letter)"

    @admin.display(description="headers")
    def header_text(self, letter: DeadLetter) -> str:
        return as_text(Truncator(letter.headers).chars(SHOWN_BYTES_MAX))

    @admin.display(description="traceback")
    def traceback_text(self, letter: DeadLetter) -> str:
        return as_text(letter.traceback)

    @admin.action(description="Retry selected %(verbose_name_plural)s", permissions=["retry"])
    def retry(self, request: HttpRequest, selected: QuerySet[DeadLetter]) -> None:
        # Imported here, so that a web process loads the consumer only when it retries a letter.
        from servicekit.consuming.positions import DependencyDown  # noqa: PLC0415
        from servicekit.consuming.replaying import NoRecord, StillFails  # noqa: PLC0415
        from servicekit.inbox.letters import replay  # noqa: PLC0415

        letters = self.first_rows(request, selected)
        deadline = time.monotonic() + RETRY_SECONDS
        # The request's language, time zone and URLconf are context variables. Without them, all is as in the worker.
        context = contextvars.Context()
        handled = failed = 0
        for letter in letters:
            try:
                context.run(replay, letter)
            except DependencyDown as error:
                self.message_user(request, f"Stopped at {letter}: {error}", messages.ERROR)
                break
            except (StillFails, NoRecord) as error:
                failed += 1
                self.log_change(request, letter, "Retried, and failed again.")
                if failed <= FAILURES_SHOWN_MAX:
                    reason = Truncator(str(error)).chars(LISTED_REASON_MAX)
                    self.message_user(request, f"The letter {letter} stays: {reason}", messages.ERROR)
            else:
                handled += 1
                self.log_change(request, letter, "Retried, and handled.")
            if time.monotonic() >= deadline:
                break
        untried = len(letters) - handled - failed
        level = messages.WARNING if failed or untried else messages.SUCCESS
        self.message_user(request, f"Handled: {handled}. Failed again: {failed}. Left for another try: {untried}.", level)


class ConsumedPositionAdmin(ReadOnlyAdmin):
    """Lists the next offset that each group reads in each partition. `manage.py inbox_positions` moves one."""

    actions = None
    list_display = ("group_name", "topic", "partition", "next")
    list_display_links = None
    list_filter = (_GROUP_FILTER, _TOPIC_FILTER)
    ordering = ("group__name", "topic", "partition")
    fields = readonly_fields = list_display

    def get_queryset(self, request: HttpRequest) -> QuerySet[ConsumedPosition]:
        return ConsumedPosition.objects.using(database()).select_related("group")

    @admin.display(description="group", ordering="group__name")
    def group_name(self, position: ConsumedPosition) -> str:
        return str(position.group)


register(DeadLetter, DeadLetterAdmin)
register(ConsumedPosition, ConsumedPositionAdmin)
