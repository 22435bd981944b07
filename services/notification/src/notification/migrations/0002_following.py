"""Adds the tables of follows, broadcasts and staff, and the mail queue. Existing notifications are not mailed."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0001_initial")]

    operations = [
        migrations.CreateModel(
            name="Broadcast",  # A pending fan-out: one text whose many recipients are notified in batches.
            fields=[
                ("cause", models.CharField(max_length=40, primary_key=True, serialize=False)),  # A key such as "comment:17".
                (
                    "kind",
                    models.CharField(
                        choices=[
                            ("comment", "Comment"),
                            ("reply", "Reply"),
                            ("mention", "Mention"),
                            ("decision", "Decision"),
                            ("thread", "Thread"),
                            ("post", "Post"),
                            ("notice", "Notice"),
                            ("report", "Report"),
                        ],
                        max_length=10,
                    ),
                ),
                ("subject", models.CharField(max_length=40)),
                ("article_id", models.BigIntegerField()),
                ("actor_id", models.BigIntegerField()),
                ("at", models.DateTimeField()),
                ("after_id", models.BigIntegerField(default=0, null=True)),  # The last notified member; null when all are done.
            ],
            options={"db_table": "broadcast"},
        ),
        migrations.CreateModel(
            name="Follow",  # A member's choice to follow, or not to follow, the article or board whose key is `subject`.
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("member_id", models.BigIntegerField(db_index=True)),
                ("subject", models.CharField(max_length=40)),
                ("is_following", models.BooleanField()),
                ("since", models.DateTimeField()),
            ],
            options={"db_table": "follow"},
        ),
        migrations.CreateModel(
            name="Staff",
            fields=[("id", models.BigIntegerField(primary_key=True, serialize=False))],
            options={"db_table": "staff"},
        ),
        migrations.AddField(
            model_name="notification",
            name="mail_priority",  # The mail queue is the notifications in which this is not null.
            field=models.SmallIntegerField(choices=[(1, "Personal"), (2, "Bulk")], null=True),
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
                ],
                max_length=10,
            ),
        ),
        migrations.AddIndex(
            model_name="notification",
            index=models.Index(condition=models.Q(("is_read", False)), fields=["recipient_id"], name="notification_unread"),
        ),
        migrations.AddIndex(
            model_name="notification",
            index=models.Index(
                condition=models.Q(("mail_priority__isnull", False)), fields=["mail_priority", "id"], name="notification_to_mail"
            ),
        ),
        migrations.AddConstraint(
            model_name="follow", constraint=models.UniqueConstraint(fields=("subject", "member_id"), name="follow_once")
        ),
    ]
