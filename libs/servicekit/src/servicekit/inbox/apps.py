"""The Django app of the inbox, which applies each Kafka event to the database once, by storing its id in the same transaction."""

from django.apps import AppConfig


class InboxConfig(AppConfig):
    name = "servicekit.inbox"
    label = "servicekit_inbox"
    default_auto_field = "django.db.models.BigAutoField"
    worker_components = ("servicekit.inbox.handling.make_consumer",)  # Factories of what `manage.py worker` runs.
