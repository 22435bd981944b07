"""URL routes of saved posts (bookmarks). `declare` attaches the access rule: OWN means a logged-in member's own data."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.forum.saved import views

app_name = "saved"
urlpatterns = [
    path("saved", declare(Rule.OWN, views.show), name="list"),
    path("a/<id:article_id>/save", declare(Rule.OWN, views.save), name="save"),
]
