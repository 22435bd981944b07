"""URL routes of the REST API for signing up and logging in. `declare` attaches the rule for who may access each route."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.accounts import api

app_name = "accounts"
urlpatterns = [
    path("v1/accounts", declare(Rule.OPEN, api.AccountsView.as_view()), name="accounts"),
    path("v1/tokens", declare(Rule.OPEN, api.TokensView.as_view()), name="tokens"),
    path("v1/tokens/refresh", declare(Rule.OPEN, api.RefreshView.as_view()), name="refresh"),
    path("v1/tokens/revoke", declare(Rule.OPEN, api.RevokeView.as_view()), name="revoke"),
]
