"""The Django app of `manage.py purge`. It has no tables."""

from servicekit.app_config import ServiceConfig


class ErasingConfig(ServiceConfig):
    name = "servicekit.upkeep.erasing"
    label = "servicekit_erasing"
