"""Django app configuration of pictures and attachments. It registers the two hooks that remove the files no post uses."""

from django.apps import AppConfig


class PicturesConfig(AppConfig):
    name = "board_web.pictures"
    label = "pictures"
    after_purge = ("board_web.pictures.removing.erase_unused",)  # Runs when deleted content is erased from all files.
    worker_components = ("board_web.pictures.removing.make_sweeper",)  # Periodic jobs of the background worker.
