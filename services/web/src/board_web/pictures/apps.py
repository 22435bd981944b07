"""Django app configuration of pictures and attachments, with the purge hook and worker component that remove unused ones."""

from django.apps import AppConfig


class PicturesConfig(AppConfig):
    name = "board_web.pictures"
    label = "pictures"
    after_purge = ("board_web.pictures.removing.erase_unused",)
    worker_components = ("board_web.pictures.removing.make_sweeper",)
