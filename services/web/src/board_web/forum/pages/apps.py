"""Django app configuration of the main pages: the translations, a purge hook, and a thread beside the web server."""

from datetime import datetime

from servicekit.app_config import ServiceConfig

from board_web.forum.pages import catalogs


def forget_writes(began: datetime) -> None:
    from board_web.forum.pages import erasing

    erasing.forget_writes(began)


def follow_unread() -> None:
    from board_web.forum.pages import unread

    unread.follow()


def follow_names() -> None:
    from board_web.forum.pages import guest_pages

    guest_pages.follow_names()


class PagesConfig(ServiceConfig):
    name = "board_web.forum.pages"
    label = "pages"
    after_purge = (forget_writes,)  # Called by the purge, which erases deleted texts from disk.
    beside_pages = (follow_unread, follow_names)  # They keep the caches of the newest posts and of names up to date.

    def ready(self) -> None:
        catalogs.install()
