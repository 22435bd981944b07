"""Django app configuration of saved posts (bookmarks)."""

from servicekit.app_config import ServiceConfig


class SavedConfig(ServiceConfig):
    name = "board_web.forum.saved"
    label = "saved"
