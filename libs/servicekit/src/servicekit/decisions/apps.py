"""The Django app of the decisions."""

from django.apps import AppConfig


class DecisionsConfig(AppConfig):
    name = "servicekit.decisions"
    label = "servicekit_decisions"
