"""The Django app of the moderation log. The label has the app's former name, under which its migrations are recorded."""

from django.apps import AppConfig


class DecisionsConfig(AppConfig):
    name = "board_rules.decisions"
    label = "servicekit_decisions"
