"""Imports historical view counts for `manage.py import_views`, as the rows and events that live counting would have made."""

from collections.abc import Iterable
from typing import Any

from rest_framework import serializers
from servicekit.outbox.publishing import publish_all, unit_of_work
from servicekit.rest.fields import IdField

from board_web.forum.counting import events
from board_web.forum.counting.models import Views


class ViewsInput(serializers.Serializer[Any]):
    """A post's view count at one time. The counts of a post must come in chronological order."""

    article_id = IdField()
    view_count = serializers.IntegerField(min_value=1)
    viewer_count = serializers.IntegerField(min_value=0, default=None)  # The different people other than the author, if known.
    counted_at = serializers.DateTimeField()

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if (attrs["viewer_count"] or 0) > attrs["view_count"]:
            raise serializers.ValidationError({"viewer_count": f"it must not exceed view_count, which is {attrs['view_count']}"})
        return attrs


def views_import(records: Iterable[dict[str, Any]]) -> int:
    """Import the counts in one transaction, and return their number.

    Raises ValidationError if a record is not valid, and IntegrityError if a post already has a view count here.
    """
    counted: dict[int, Views] = {}
    new_events = []
    serializer = ViewsInput()  # One serves all records, because building its fields costs more than a validation.
    with unit_of_work():  # A transaction. `publish_all` stores the events in it, for Kafka.
        for record in records:
            fields = serializer.run_validation(record)
            views = counted.setdefault(fields["article_id"], Views(article_id=fields["article_id"]))
            views.view_count, views.viewer_count = fields["view_count"], fields["viewer_count"]
            views.view_version += 1
            new_events.append((events.viewed(views), fields["counted_at"]))
        publish_all(new_events)
        Views.objects.bulk_create(counted.values())
    return len(new_events)
