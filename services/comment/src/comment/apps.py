"""The Django app."""

from django.apps import AppConfig


class CommentConfig(AppConfig):
    name = "comment"
    before_purge = ("comment.erasing.delete_orphans",)
