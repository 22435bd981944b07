"""Views from elsewhere: how many had read an article by some time.

The same rows and events as if they had been counted here at those times; only `manage.py import_views` may do that.
"""

from collections.abc import Iterable
from typing import Any

from rest_framework import serializers
from servicekit.outbox.publishing import publish, unit_of_work
from servicekit.rest.fields import IdField

from board_web.counting import events
from board_web.counting.models import Views


class ViewsInput(serializers.Serializer[Any]):
    """One count. Those of an article come in the order of their times."""

    article_id = IdField()
    view_count = serializers.IntegerField(min_value=1)
    counted_at = serializers.DateTimeField()


def views_import(records: Iterable[dict[str, Any]]) -> int:
    """All of them or none; how many.

    Raises ValidationError if a row is not valid, and IntegrityError if an article was read here.
    """
    counted: dict[int, Views] = {}
    count = 0
    with unit_of_work():
        for count, record in enumerate(records, start=1):  # noqa: B007 - the last one is how many there are
            given = ViewsInput(data=record)
            given.is_valid(raise_exception=True)
            fields = given.validated_data
            views = counted.setdefault(fields["article_id"], Views(article_id=fields["article_id"]))
            views.change(fields["view_count"], fields["counted_at"])
            publish(events.viewed(views), time=fields["counted_at"])
        Views.objects.bulk_create(counted.values())
    return count
