"""The URL route on which programs follow changes. The streams of the pages are served in front of Django, by `stream`."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.shared.live import api

app_name = "live"
urlpatterns = [path("v1/changes", declare(Rule.POSTS, api.ChangesView.as_view()), name="changes")]
