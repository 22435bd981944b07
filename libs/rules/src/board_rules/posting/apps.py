"""The Django app of the posting rate limits. The label has the app's former name, under which its migrations are recorded."""

from servicekit.app_config import ServiceConfig

from board_rules.posting import rates


class PostingConfig(ServiceConfig):
    name = "board_rules.posting"
    label = "servicekit_posting"

    def ready(self) -> None:
        rates.configured()  # An invalid BOARD_POSTING_LIMITS fails at startup, and not at the first post.
