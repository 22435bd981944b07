"""The Django app of the comment service. `before_purge` names what runs before a purge erases deleted texts from disk."""

from django.apps import AppConfig


class CommentConfig(AppConfig):
    name = "comment"
    before_purge = ("comment.erasing.delete_orphans",)
