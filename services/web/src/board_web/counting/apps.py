"""Django app configuration of view counting, with the worker component that stores the counts."""

from django.apps import AppConfig


class CountingConfig(AppConfig):
    name = "board_web.counting"
    label = "counting"
    worker_components = ("board_web.counting.writing.make_view_counter",)
