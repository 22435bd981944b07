"""Django app configuration of the site's settings. After the first migration it stores the mode, "club" or "learner"."""

from django.conf import settings
from django.db.models.signals import post_migrate, post_save
from servicekit.app_config import ServiceConfig


def follow_settings() -> None:
    from board_web.base.site import current

    current.follow()


class SiteConfig(ServiceConfig):
    name = "board_web.base.site"
    label = "site"
    worker_components = (follow_settings,)  # It returns no component, but runs on a timer of its own.

    def ready(self) -> None:
        from board_web.base.site import first_start, set_up_note

        post_migrate.connect(first_start.store_mode, sender=self)
        post_migrate.connect(first_start.store_zone, sender=self)
        post_save.connect(set_up_note.renew_for_first_staff, sender=settings.AUTH_USER_MODEL)
