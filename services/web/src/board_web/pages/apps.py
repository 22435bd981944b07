"""Django app configuration of the main pages: the translations, a purge hook, and a thread beside the web server."""

from django.apps import AppConfig

from board_web.pages import catalogs


class PagesConfig(AppConfig):
    name = "board_web.pages"
    label = "pages"
    after_purge = ("board_web.pages.erasing.forget_writes",)  # Called by the purge, which erases deleted texts from disk.
    beside_pages = ("board_web.pages.unread.follow",)  # Starts the thread that caches the newest posts, for unread counts.

    def ready(self) -> None:
        catalogs.install()
