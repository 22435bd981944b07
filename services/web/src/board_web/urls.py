"""The web service's URL routes, which are those of all its apps."""

from django.urls import include, path, register_converter
from servicekit.rest.fields import IdConverter

register_converter(IdConverter, "id")

# Django tries the routes in order, so those that are read most come early.
urlpatterns = [
    path("", include("board_web.app_api.urls")),
    path("", include("board_web.accounts.urls")),
    path("", include("board_web.live.urls")),
    path("", include("board_web.site.urls")),
    path("", include("board_web.pages.urls")),
    path("", include("board_web.moderation.urls")),
    path("", include("board_web.personal.urls")),
    path("", include("board_web.staff.urls")),
    path("", include("board_web.notifications.urls")),
    path("", include("board_web.pictures.urls")),
    path("", include("board_web.members.urls")),
    path("", include("board_web.saved.urls")),
    path("", include("board_web.discovery.urls")),
    path("", include("board_web.api_docs.urls")),
    path("", include("board_web.learn.urls")),
    path("", include("board_web.console.urls")),
]
