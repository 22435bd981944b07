"""The Django app."""

from django.apps import AppConfig


class PersonalConfig(AppConfig):
    name = "board_web.personal"
    label = "personal"
    worker_components = ("board_web.personal.clearing.make_clearer",)
