"""Lets released settings keep `servicekit.consuming` in INSTALLED_APPS. It does what the app `servicekit.projections` does."""

from servicekit.projections import apps


class ConsumingConfig(apps.ProjectionsConfig):
    name = "servicekit.consuming"
    label = "servicekit_consuming"
