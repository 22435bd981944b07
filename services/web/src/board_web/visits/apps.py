"""Django app configuration of visits: the record of which threads a member has read."""

from servicekit.app_config import ServiceConfig


class VisitsConfig(ServiceConfig):
    name = "board_web.visits"
    label = "visits"
