"""The page of stuck outbox rows in Django's admin. It never talks to Kafka: the worker sends what is retried."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

from django.contrib import admin, messages
from django.db import Error
from django.db.models import Q, QuerySet
from django.db.models.functions import Length
from django.http import HttpRequest, HttpResponse, QueryDict
from django.utils import timezone

from servicekit.admin_pages import FailuresAdmin, ModelAdmin, bytes_as_text, register, values_filter
from servicekit.outbox import databases, refusals
from servicekit.outbox.models import OutboxEvent

# A row that no broker has refused counts as stuck when it has waited this long.
STUCK_AFTER = timedelta(minutes=1)
_WAITING = "it waits for the worker or for Kafka, or behind a refused row of its key"


def _stuck(alias: str) -> QuerySet[OutboxEvent]:
    is_stuck = Q(retry_at__isnull=False) | Q(created_at__lt=timezone.now() - STUCK_AFTER)
    return OutboxEvent.objects.using(alias).filter(is_stuck, sent_at__isnull=True)


def _chosen_database(request: HttpRequest) -> str:
    """Return the alias that the list is filtered by. The link to a row carries the list's filters in one parameter."""
    filters = QueryDict(request.GET.get("_changelist_filters", ""))
    alias = request.GET.get("database") or filters.get("database")
    return alias if alias in databases.aliases() else databases.main()


class DatabaseFilter(admin.SimpleListFilter):
    """Chooses one of several outboxes, and shows how many rows are stuck in each."""

    title = "database"
    parameter_name = "database"

    def lookups(self, request: HttpRequest, model_admin: ModelAdmin) -> list[tuple[str, str]]:
        aliases = databases.aliases()
        return [(alias, f"{alias} ({self._count(alias)})") for alias in aliases] if len(aliases) > 1 else []

    def _count(self, alias: str) -> str:
        try:
            return f"{_stuck(alias).count():,}"
        except Error:
            return "cannot be read"

    def choices(self, changelist: Any) -> Iterator[Any]:
        """Leave out the choice "All", because a list has the rows of one database."""
        for alias, label in self.lookup_choices:
            is_selected = alias == changelist.root_queryset.db
            yield {"selected": is_selected, "query_string": changelist.get_query_string({"database": alias}), "display": label}

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        return queryset  # `get_queryset` has chosen the database, because the other filters need it too.


class OutboxEventAdmin(FailuresAdmin):
    """Lists the events and tasks that are refused or overdue. The refused ones can be retried or dropped."""

    list_display = ("id", "topic", "key", "cause", "size", "created_at")
    list_filter = (DatabaseFilter, values_filter("topic", "topic"), values_filter("refusal", "cause"), "created_at")
    search_fields = ("key__exact",)
    search_help_text = "Search for a whole key."
    ordering = ("id",)
    sortable_by = ("id",)
    fields = readonly_fields = ("id", "topic", "key", "cause", "created_at", "retry_at", "size", "payload")

    def get_queryset(self, request: HttpRequest) -> QuerySet[OutboxEvent]:
        return _stuck(_chosen_database(request)).defer("value").annotate(size=Length("value"))

    def cause(self, row: OutboxEvent) -> str:
        return _WAITING if row.retry_at is None else refusals.reason_of(row.refusal)

    @admin.display(description="bytes")
    def size(self, row: Any) -> int:
        return int(row.size)

    def payload(self, row: OutboxEvent) -> str:
        return bytes_as_text(row, "value")

    @admin.action(description="Retry selected %(verbose_name_plural)s", permissions=["retry"])
    def retry(self, request: HttpRequest, selected: QuerySet[OutboxEvent]) -> None:
        refused = self._only_refused(request, selected)
        if rows := self.first_rows(request, refused):
            count = refusals.retry_now(refused.filter(pk__in=[row.pk for row in rows]))
            for row in rows:
                self.log_change(request, row, "Retried.")
            self.message_user(request, f"The worker sends these again now: {count}.", messages.SUCCESS)

    @admin.action(description="Drop selected %(verbose_name_plural)s", permissions=["drop"])
    def delete_selected(self, request: HttpRequest, selected: QuerySet[OutboxEvent]) -> HttpResponse | None:
        return super().delete_selected(request, self._only_refused(request, selected).only("topic", "key"))

    def _only_refused(self, request: HttpRequest, selected: QuerySet[OutboxEvent]) -> QuerySet[OutboxEvent]:
        """Leave out the rows that only wait. Nothing is wrong with them, and the worker may be sending them."""
        if count := selected.filter(retry_at__isnull=True).count():
            self.message_user(request, f"Left out, because they only wait and are not refused: {count}.", messages.WARNING)
        return selected.filter(retry_at__isnull=False)


register(OutboxEvent, OutboxEventAdmin)
