"""The database model of data exports. Those of `board_web.forum.mail` belong to this app too, and share its migrations."""

from django.db import models

from board_web.accounts.models import User
from board_web.base.task_rows import TaskRow


class Export(TaskRow):
    """A user's latest data export."""

    user = models.OneToOneField(User, on_delete=models.CASCADE, related_name="+")
    # The name in the upload storage. It is empty until the file is complete, and after a failure.
    file_name = models.CharField(max_length=100, default="")

    class Meta:
        db_table = "data_export"
