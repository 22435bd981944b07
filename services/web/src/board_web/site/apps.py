"""The Django app."""

from django.apps import AppConfig


class SiteConfig(AppConfig):
    name = "board_web.site"
    label = "site"
