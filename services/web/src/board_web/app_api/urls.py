"""URL routes of the REST API for apps. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.app_api import threads

app_name = "app_api"
urlpatterns = [
    path("v1/threads/<id:article_id>", declare(Rule.POSTS, threads.ThreadView.as_view()), name="thread"),
]
