"""Django app configuration of saved posts (bookmarks)."""

from django.apps import AppConfig


class SavedConfig(AppConfig):
    name = "board_web.saved"
    label = "saved"
