"""Django app configuration of pictures and attachments. Its hooks remove the files no post uses, and list the others."""

from django.apps import AppConfig


class PicturesConfig(AppConfig):
    name = "board_web.pictures"
    label = "pictures"
    after_purge = ("board_web.pictures.removing.erase_unused",)  # Runs when deleted content is erased from all files.
    required_files = ("board_web.pictures.inventory.required",)  # A backup checks that it has these files.
    worker_components = ("board_web.pictures.removing.make_sweeper",)  # Periodic jobs of the background worker.
