"""Paths of the REST API."""

from board_rules.reading.routes import Rule, declare
from django.urls import path

from board_web.accounts import api

app_name = "accounts"
urlpatterns = [
    path("v1/accounts", declare(Rule.OPEN, api.AccountsView.as_view()), name="accounts"),
    path("v1/tokens", declare(Rule.OPEN, api.TokensView.as_view()), name="tokens"),
]
