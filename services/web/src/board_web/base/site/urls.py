"""URL routes of the site's REST API and logo. `declare` attaches each route's access rule: OPEN means everybody."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.base.site import api, views

app_name = "site"
urlpatterns = [
    path("v1/site", declare(Rule.OPEN, api.SiteView.as_view()), name="site"),
    path("logo/<slug:logo_hash>", declare(Rule.OPEN, views.show_logo), name="logo"),
]
