"""The Django app with the table in which each process leases a worker number, the part that keeps its snowflake ids unique."""

from django.apps import AppConfig


class IdsConfig(AppConfig):
    name = "servicekit.ids"
    label = "servicekit_ids"
