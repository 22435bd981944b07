"""The URL patterns of the search service. `declare` sets who may use a route: with Rule.POSTS, whoever may read the site."""

from board_rules.reading.routes import Rule, declare
from django.urls import path
from servicekit.consuming.replay_api import ReplaysView

from search import api

urlpatterns = [
    path("v1/search", declare(Rule.POSTS, api.SearchView.as_view())),
    path("v1/entries", declare(Rule.POSTS, api.EntriesView.as_view())),  # Lists the index, to verify it.
    # Processes a Kafka record again that the consumer has failed on (a dead letter).
    path("v1/replays", declare(Rule.STAFF, ReplaysView.as_view(make_projection="search.indexing.Indexing"))),
]
