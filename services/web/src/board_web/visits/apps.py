"""Django app configuration of visits: the record of which threads a member has read."""

from django.apps import AppConfig


class VisitsConfig(AppConfig):
    name = "board_web.visits"
    label = "visits"
