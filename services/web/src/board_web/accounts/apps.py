"""The Django app."""

from django.apps import AppConfig


class AccountsConfig(AppConfig):
    name = "board_web.accounts"
    label = "accounts"
    before_purge = ("board_web.accounts.erasing.wait_for_departures",)
    worker_components = ("board_web.accounts.expiry.make_sweeper", "board_web.accounts.revoking.make_announcer")
