"""Paths of the notifications."""

from django.urls import path

from board_web.notifications import views

app_name = "notifications"
urlpatterns = [
    path("notifications", views.show, name="list"),
    path("notifications/read", views.read_all, name="read-all"),
    path("notifications/muted", views.show_mutes, name="muted"),
    path("notifications/<id:notification_id>", views.follow, name="follow"),
    path("a/<id:article_id>/notifications", views.mute, name="mute"),
]
