"""Adds each article's board (to detect moves), the kind `applicant` (an account awaits approval), and withheld mail."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0002_following")]

    operations = [
        migrations.AddField(model_name="text", name="board_id", field=models.BigIntegerField(null=True)),
        migrations.AlterField(
            model_name="broadcast",
            name="kind",
            field=models.CharField(
                choices=[
                    ("comment", "Comment"),
                    ("reply", "Reply"),
                    ("mention", "Mention"),
                    ("decision", "Decision"),
                    ("thread", "Thread"),
                    ("post", "Post"),
                    ("notice", "Notice"),
                    ("report", "Report"),
                    ("applicant", "Applicant"),
                ],
                max_length=10,
            ),
        ),
        migrations.AlterField(
            model_name="notification",
            name="kind",
            field=models.CharField(
                choices=[
                    ("comment", "Comment"),
                    ("reply", "Reply"),
                    ("mention", "Mention"),
                    ("decision", "Decision"),
                    ("thread", "Thread"),
                    ("post", "Post"),
                    ("notice", "Notice"),
                    ("report", "Report"),
                    ("applicant", "Applicant"),
                ],
                max_length=10,
            ),
        ),
        migrations.AlterField(
            model_name="notification",
            name="mail_priority",  # Withheld: the recipient may not read the article until it moves to another board.
            field=models.SmallIntegerField(choices=[(0, "Withheld"), (1, "Personal"), (2, "Bulk")], null=True),
        ),
    ]
