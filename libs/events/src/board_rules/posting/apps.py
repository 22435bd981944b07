"""The Django app of the posting rate limits. The label has the app's former name, under which its migrations are recorded."""

from django.apps import AppConfig

from board_rules.posting import rates


class PostingConfig(AppConfig):
    name = "board_rules.posting"
    label = "servicekit_posting"

    def ready(self) -> None:
        rates.configured()  # An invalid BOARD_POSTING_LIMITS fails at startup, and not at the first post.
