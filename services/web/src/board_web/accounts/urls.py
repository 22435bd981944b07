"""Paths of the REST API."""

from django.urls import path

from board_web.accounts import api

app_name = "accounts"
urlpatterns = [
    path("v1/accounts", api.AccountsView.as_view(), name="accounts"),
    path("v1/tokens", api.TokensView.as_view(), name="tokens"),
]
