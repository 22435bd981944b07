"""Django app configuration of the Kafka lessons and drills."""

from django.apps import AppConfig


class LearnConfig(AppConfig):
    name = "board_web.learn"
    label = "learn"
