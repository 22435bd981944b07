"""The web service's URL routes, which are those of all its apps."""

from django.urls import include, path, register_converter
from servicekit.rest.fields import IdConverter

register_converter(IdConverter, "id")

# Django tries the routes in order, so those that are read most come early.
urlpatterns = [
    path("", include("board_web.forum.app_api.urls")),
    path("", include("board_web.accounts.urls")),
    path("", include("board_web.shared.live.urls")),
    path("", include("board_web.base.site.urls")),
    path("", include("board_web.forum.pages.urls")),
    path("", include("board_web.forum.moderation.urls")),
    path("", include("board_web.club.personal.urls")),
    path("", include("board_web.club.staff.urls")),
    path("", include("board_web.forum.notifications.urls")),
    path("", include("board_web.forum.pictures.urls")),
    path("", include("board_web.forum.members.urls")),
    path("", include("board_web.forum.saved.urls")),
    path("", include("board_web.forum.discovery.urls")),
    path("", include("board_web.forum.api_docs.urls")),
    path("", include("board_web.kafka.learn.urls")),
    path("", include("board_web.kafka.console.urls")),
]
