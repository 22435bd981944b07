"""Django app configuration of the Kafka lessons and drills."""

from servicekit.app_config import ServiceConfig


class LearnConfig(ServiceConfig):
    name = "board_web.learn"
    label = "learn"
