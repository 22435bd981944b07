"""Builds the Kafka event with a post's (article's) view count. `aggregate` has the version by which consumers order counts."""

from board_events import article as types
from board_events.user import SOURCE  # The name of the web service, which also publishes the user events.
from servicekit.outbox.publishing import NewEvent

from board_web.forum.counting.models import Views


def viewed(views: Views) -> NewEvent:
    data: types.Views = {"article_id": str(views.article_id), "view_count": views.view_count, "view_version": views.view_version}
    if views.viewer_count is not None:
        data["viewer_count"] = views.viewer_count
    return types.VIEWED.event(data, source=SOURCE, aggregate=(types.VIEWS, views.view_version))
