"""The Django app of the comment service. A purge is the job that erases deleted texts from disk."""

from django.apps import AppConfig


class CommentConfig(AppConfig):
    name = "comment"
    before_purge = ("comment.upkeep.erasing.delete_orphans",)  # Run first: deletes the comments of deleted articles.
