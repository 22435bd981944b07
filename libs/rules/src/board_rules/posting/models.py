"""The model that stores when each member has recently posted, for rate limiting."""

from django.db import models


class RecentPosts(models.Model):
    """The times of a member's recent posts. They are stored apart from the posts, so that deleting one does not free up quota."""

    user_id = models.BigIntegerField(primary_key=True)
    # Unix times in seconds, oldest first. Each write drops those that are older than `rates.WINDOW_MAX`.
    times = models.JSONField(default=list)

    class Meta:
        db_table = "recent_posts"
