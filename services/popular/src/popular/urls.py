"""The URL patterns of the popular service. `declare` gives each route the rule for who may use it."""

from board_rules.reading.routes import Rule, declare
from django.urls import path
from servicekit.consuming.replay_api import ReplaysView
from servicekit.projections.report_api import ComparisonView

from popular import api

urlpatterns = [
    path("v1/popular", declare(Rule.POSTS, api.PopularView.as_view())),  # POSTS: only from boards that the caller may read.
    path("v1/comparison", declare(Rule.OPEN, ComparisonView.as_view())),  # The last check against the source services.
    path("v1/replays", declare(Rule.STAFF, ReplaysView.as_view())),  # Reprocesses events from the dead letter topic.
]
