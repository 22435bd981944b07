"""What the notification service has yet to be told."""

from django.db import models

from board_web.accounts.models import User


class ChangedBlocks(models.Model):
    """This member has blocked or unblocked somebody. Each change makes another row."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="+")

    class Meta:
        db_table = "changed_blocks"
