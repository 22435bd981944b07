"""What the pages of the outbox and the inbox in Django's admin have in common. Only their `admin` modules import it.

Nothing can be added or edited there. The permission "change" allows the action that retries, and "delete" the one that drops.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from django.apps import apps
from django.contrib import admin, messages
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.db import connections, transaction
from django.db.models import BinaryField, Model, QuerySet
from django.db.models.functions import Length, Substr
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern
from django.utils.html import format_html

from servicekit.db.sqlite_lock import write_lock

if TYPE_CHECKING:
    ModelAdmin = admin.ModelAdmin[Any]
else:
    ModelAdmin = admin.ModelAdmin  # Only its type stubs are generic.

# The confirmation of a drop has a form field for each row, and by default Django accepts 1000 fields.
ACTION_ROWS_MAX = 500
CHOICES_MAX = 50
SHOWN_BYTES_MAX = 100_000


def register(model: type[Model], model_admin: type[ModelAdmin]) -> None:
    """Add a page to the default site, if there is one, unless the project has its own for this model."""
    if apps.is_installed("django.contrib.admin") and not admin.site.is_registered(model):
        admin.site.register(model, model_admin)


def as_text(text: str) -> str:
    """Return HTML that shows a text of another program as it is, with control characters as escape sequences."""
    printable = "".join(
        character if character.isprintable() or character == "\n" else repr(character)[1:-1] for character in text
    )
    return format_html('<pre style="margin: 0; padding: 0; white-space: pre-wrap; overflow-wrap: anywhere">{}</pre>', printable)


def bytes_as_text(row: Model, field: str) -> str:
    """Return HTML that shows the beginning of a binary column. The rest is not loaded."""
    rows = type(row)._base_manager.using(row._state.db).filter(pk=row.pk)
    beginning = Substr(field, 1, SHOWN_BYTES_MAX, output_field=BinaryField())
    value, size = rows.values_list(beginning, Length(field)).first() or (None, None)
    if not size:
        return "(none)" if size is None else "(empty)"
    # On SQLite a damaged row can have any type in this column.
    text = bytes(value).decode(errors="backslashreplace") if isinstance(value, bytes | memoryview) else str(value)
    if size > SHOWN_BYTES_MAX:
        text += f"\n… (the first {SHOWN_BYTES_MAX:,} of {size:,} bytes)"
    return as_text(text)


def values_filter(field: str, label: str) -> type[admin.SimpleListFilter]:
    """Return a filter by the values of a text field. Django's own would list any number of them, and might ask a replica."""

    class ValuesFilter(admin.SimpleListFilter):
        title = label
        parameter_name = label

        def lookups(self, request: HttpRequest, model_admin: ModelAdmin) -> list[tuple[str, str]]:
            values = model_admin.get_queryset(request).order_by(field).values_list(field, flat=True).distinct()
            return [(value, value or "(none)") for value in values[:CHOICES_MAX]]

        def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
            if (value := self.value()) is None:
                return queryset
            return queryset.none() if "\0" in value else queryset.filter(**{field: value})  # PostgreSQL refuses NUL.

    return ValuesFilter


class ReadOnlyAdmin(ModelAdmin):
    """Shows rows, and lets nobody add, edit or delete one, not even a superuser."""

    # Each of these would count the whole table again.
    show_full_result_count = False
    show_facets = admin.ShowFacets.NEVER

    def has_add_permission(self, request: HttpRequest) -> bool:
        return False

    def has_change_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return False


class FailuresAdmin(ReadOnlyAdmin):
    """Shows rows that somebody has to retry or to drop. A subclass has the action `retry`."""

    actions = ("retry", "delete_selected")

    def has_retry_permission(self, request: HttpRequest) -> bool:
        return ModelAdmin.has_change_permission(self, request)

    def has_drop_permission(self, request: HttpRequest) -> bool:
        return ModelAdmin.has_delete_permission(self, request)

    def get_urls(self) -> list[URLPattern]:
        """Exempt the pages from ATOMIC_REQUESTS, so that each retry commits by itself, as it does in the worker."""
        urls = super().get_urls()
        for url in urls:
            for alias in connections:
                transaction.non_atomic_requests(using=alias)(url.callback)
        return urls

    def first_rows(self, request: HttpRequest, selected: QuerySet[Any]) -> Sequence[Any]:
        """Return the oldest of the selected rows, as many as one action takes."""
        rows = list(selected.order_by(*self.get_ordering(request))[: ACTION_ROWS_MAX + 1])
        if len(rows) > ACTION_ROWS_MAX:
            self.message_user(
                request, f"One action takes only the oldest {ACTION_ROWS_MAX}. Repeat it for the rest.", messages.WARNING
            )
        return rows[:ACTION_ROWS_MAX]

    @admin.action(description="Drop selected %(verbose_name_plural)s", permissions=["drop"])
    def delete_selected(self, request: HttpRequest, selected: QuerySet[Any]) -> HttpResponse | None:
        """Ask for confirmation, and then delete the rows. It replaces Django's action of this name, which has no limit."""
        rows = self.first_rows(request, selected)
        if not rows:
            return None
        if not request.POST.get("post"):
            return self._confirmation(request, rows)
        with write_lock(selected.db), transaction.atomic(using=selected.db):
            # The worker may have sent a row meanwhile, so the conditions of the selection are applied again.
            count, _ = selected.filter(pk__in=[row.pk for row in rows]).delete()
            self.log_deletions(request, rows)  # type: ignore[arg-type]  # It takes any iterable.
        self.message_user(request, f"Dropped: {count}.", messages.SUCCESS)
        return None

    def _confirmation(self, request: HttpRequest, rows: Sequence[Model]) -> HttpResponse:
        name = self.opts.verbose_name_plural
        context = {
            **self.admin_site.each_context(request),
            "title": f"Drop these {name}? This cannot be undone.",
            "opts": self.opts,
            "media": self.media,
            "objects_name": name,
            "model_count": [(name, len(rows))],
            "deletable_objects": [[str(row) for row in rows]],
            "queryset": rows,
            "action_checkbox_name": ACTION_CHECKBOX_NAME,
        }
        request.current_app = self.admin_site.name
        return TemplateResponse(request, "admin/delete_selected_confirmation.html", context)
