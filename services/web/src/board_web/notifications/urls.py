"""Paths of the notifications."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.notifications import views

app_name = "notifications"
urlpatterns = [
    path("notifications", declare(Rule.OWN, views.show), name="list"),
    path("notifications/read", declare(Rule.OWN, views.read_all), name="read-all"),
    path("notifications/muted", declare(Rule.OWN, views.show_mutes), name="muted"),
    path("notifications/<id:notification_id>", declare(Rule.OWN, views.follow), name="follow"),
    path("a/<id:article_id>/notifications", declare(Rule.OWN, views.mute), name="mute"),
]
