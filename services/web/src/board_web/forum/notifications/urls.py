"""URL routes of the notification pages. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.notifications import following, views

app_name = "notifications"
urlpatterns = [
    path("notifications", declare(Rule.OWN, views.show), name="list"),
    path("notifications/read", declare(Rule.OWN, views.read_all), name="read-all"),
    path("notifications/muted", declare(Rule.OWN, views.show_mutes), name="muted"),
    path("notifications/<id:notification_id>", declare(Rule.OWN, views.follow), name="follow"),
    path("a/<id:article_id>/notifications", declare(Rule.OWN, views.mute), name="mute"),
    path("notifications/following", declare(Rule.OWN, following.show), name="follows"),
    path("a/<id:article_id>/follow", declare(Rule.OWN, following.follow_post), name="follow-post"),
    path("b/<slug:slug>/follow", declare(Rule.OWN, following.follow_board), name="follow-board"),
    path("a/<id:article_id>/announce", declare(Rule.STAFF, following.announce), name="announce"),
]
