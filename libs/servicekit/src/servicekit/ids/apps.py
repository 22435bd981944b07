"""The Django app with the table in which each process leases a worker number, the part that keeps its snowflake ids unique."""

from servicekit.app_config import ServiceConfig


class IdsConfig(ServiceConfig):
    name = "servicekit.ids"
    label = "servicekit_ids"
