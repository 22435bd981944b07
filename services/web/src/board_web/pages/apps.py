"""The Django app."""

from django.apps import AppConfig


class PagesConfig(AppConfig):
    name = "board_web.pages"
    label = "pages"
    after_purge = ("board_web.pages.erasing.forget_writes",)
    beside_pages = ("board_web.pages.unread.follow",)
