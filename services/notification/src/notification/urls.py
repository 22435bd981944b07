"""Paths of the notification service."""

from django.urls import path, register_converter
from servicekit.consuming.replay_api import ReplaysView
from servicekit.rest.fields import IdConverter

from notification import api

register_converter(IdConverter, "id")

urlpatterns = [
    path("v1/notifications", api.NotificationsView.as_view()),
    path("v1/notifications/all", api.CausesView.as_view()),
    path("v1/notifications/count", api.CountsView.as_view()),
    path("v1/notifications/seen", api.MarkView.as_view()),
    path("v1/notifications/read", api.MarkView.as_view(as_read=True)),
    path("v1/notifications/<id:notification_id>/read", api.ReadView.as_view()),
    path("v1/mutes", api.MutesView.as_view()),
    path("v1/mutes/<id:article_id>", api.MuteView.as_view()),
    path("v1/blocks", api.BlocksView.as_view()),
    path("v1/replays", ReplaysView.as_view(make_projection="servicekit.inbox.handling.make_inbox")),
]
