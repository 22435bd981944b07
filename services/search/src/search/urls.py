"""Paths of the search service."""

from django.urls import path
from servicekit.consuming.replay_api import ReplaysView

from search import api

urlpatterns = [
    path("v1/search", api.SearchView.as_view()),
    path("v1/entries", api.EntriesView.as_view()),
    path("v1/replays", ReplaysView.as_view(make_projection="search.projection.Indexing")),
]
