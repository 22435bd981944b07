"""The Django app of the decisions."""

from django.apps import AppConfig


class DecisionsConfig(AppConfig):
    name = "board_rules.decisions"
    label = "servicekit_decisions"
