"""The Django app of the moderation log. The label has the app's former name, under which its migrations are recorded."""

from servicekit.app_config import ServiceConfig


class DecisionsConfig(ServiceConfig):
    name = "board_rules.decisions"
    label = "servicekit_decisions"
