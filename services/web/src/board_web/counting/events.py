"""Builds the Kafka event with a post's view count from its database row."""

from board_events import article as types
from board_events.user import SOURCE
from servicekit.outbox.publishing import NewEvent

from board_web.counting.models import Views


def viewed(views: Views) -> NewEvent:
    data = {"article_id": str(views.article_id), "view_count": views.view_count, "view_version": views.view_version}
    return NewEvent(types.VIEWED, views.article_id, data, source=SOURCE, aggregate=(types.VIEWS, views.view_version))
