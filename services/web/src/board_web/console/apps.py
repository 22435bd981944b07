"""Django app configuration of the console, the pages that show the Kafka cluster."""

from django.apps import AppConfig


class ConsoleConfig(AppConfig):
    name = "board_web.console"
    label = "console"
    worker_components = ("board_web.console.sampler.make_sampler",)  # Run by the background worker: polls the cluster.
    after_purge = ("board_web.console.erasing.forget_decisions",)  # Run by `manage.py purge`, which erases deleted data.
