"""Django app configuration of the site's settings. After the first migration it stores the mode, "club" or "learner"."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate


class SiteConfig(AppConfig):
    name = "board_web.site"
    label = "site"
    worker_components = ("board_web.site.current.follow",)  # It returns no component, but runs on a timer of its own.

    def ready(self) -> None:
        from board_web.site import first_start  # noqa: PLC0415 - it needs the models

        post_migrate.connect(first_start.store_mode, sender=self)
        post_migrate.connect(first_start.store_zone, sender=self)
