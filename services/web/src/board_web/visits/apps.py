"""The Django app."""

from django.apps import AppConfig


class VisitsConfig(AppConfig):
    name = "board_web.visits"
    label = "visits"
