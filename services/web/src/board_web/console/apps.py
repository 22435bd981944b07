"""Django app configuration of the console, with its background worker component and its purge hook."""

from django.apps import AppConfig


class ConsoleConfig(AppConfig):
    name = "board_web.console"
    label = "console"
    worker_components = ("board_web.console.sampler.make_sampler",)
    after_purge = ("board_web.console.erasing.forget_decisions",)
