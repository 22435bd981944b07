"""The routes. `declare` says who may use each one, and a route without it is refused."""

from board_rules.reading.routes import Rule, declare
from django.urls import path
from servicekit.consuming.replay_api import ReplaysView

from $package import api

urlpatterns = [
    path("v1/articles", declare(Rule.POSTS, api.articles)),
    # The console calls this one to handle a dead letter again.
    path("v1/replays", declare(Rule.STAFF, ReplaysView.as_view(make_projection="servicekit.inbox.make_inbox"))),
]
