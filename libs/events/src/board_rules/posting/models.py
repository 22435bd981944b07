"""When each member posted lately."""

from django.db import models


class RecentPosts(models.Model):
    """Apart from the posts themselves, so that deleting one gives nothing back."""

    user_id = models.BigIntegerField(primary_key=True)
    # Seconds since 1970, oldest first; at the time of the last one, none was older than `rates.WINDOW_MAX`.
    times = models.JSONField(default=list)

    class Meta:
        db_table = "recent_posts"
