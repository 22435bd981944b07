"""The Django app of the limits on posting."""

from django.apps import AppConfig

from board_rules.posting import rates


class PostingConfig(AppConfig):
    name = "board_rules.posting"
    label = "servicekit_posting"

    def ready(self) -> None:
        rates.configured()  # A bad variable ends the process now, not at somebody's post.
