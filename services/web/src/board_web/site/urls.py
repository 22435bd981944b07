"""Paths of the REST API."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.site import api

app_name = "site"
urlpatterns = [path("v1/site", declare(Rule.OPEN, api.SiteView.as_view()), name="site")]
