"""The Django app of the comment service. A purge is the job that erases deleted texts from disk."""

from datetime import datetime

from servicekit.app_config import ServiceConfig


def delete_orphans(began: datetime) -> None:
    from comment.upkeep import erasing

    erasing.delete_orphans(began)


class CommentConfig(ServiceConfig):
    name = "comment"
    before_purge = (delete_orphans,)  # Run first: deletes the comments of deleted articles.
