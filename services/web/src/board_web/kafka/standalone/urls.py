"""The routes of the console without a board: the pages, the groups' JSON and metrics, and the choice of language."""

from django.urls import include, path
from django.views.generic import RedirectView
from django.views.i18n import set_language

from board_web.kafka.console.api import GroupsView
from board_web.kafka.standalone import metrics, pages

urlpatterns = [
    path("", RedirectView.as_view(pattern_name="console:map")),
    path("", include("board_web.kafka.console.cluster_urls")),
    path("v1/console/groups", GroupsView.as_view(authentication_classes=())),  # There are no accounts, and so no tokens.
    path("metrics", metrics.show),
    path("language", set_language, name="language"),
    path("live", pages.no_updates),
]
handler404 = pages.not_found
