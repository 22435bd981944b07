"""The routes of the console without a board: the pages about the cluster, and the choice of language."""

from django.urls import include, path
from django.views.generic import RedirectView
from django.views.i18n import set_language

from board_web.standalone import pages

urlpatterns = [
    path("", RedirectView.as_view(pattern_name="console:map")),
    path("", include("board_web.console.cluster_urls")),
    path("language", set_language, name="language"),
    path("live", pages.no_updates),
]
handler404 = pages.not_found
