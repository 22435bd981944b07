"""Paths of the notifications."""

from django.urls import path

from board_web.notifications import views

urlpatterns = [
    path("notifications", views.show),
    path("notifications/read", views.read_all),
    path("notifications/muted", views.show_mutes),
    path("notifications/<id:notification_id>", views.follow),
    path("a/<id:article_id>/notifications", views.mute),
]
