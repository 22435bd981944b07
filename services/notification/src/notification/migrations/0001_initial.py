"""Creates the tables, and records the current time in `Beginning`: notifications of earlier events count as already read.

Foreign keys have no database constraints, because the rows come from Kafka topics that are consumed in any order.
"""

from typing import Any

import django.db.models.deletion
from django.db import migrations, models
from django.utils import timezone


def record_beginning(apps: Any, schema_editor: Any) -> None:
    apps.get_model("notification", "Beginning").objects.create(at=timezone.now())


class Migration(migrations.Migration):
    initial = True

    dependencies = []

    operations = [
        migrations.CreateModel(
            name="Beginning",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("at", models.DateTimeField()),
            ],
            options={"db_table": "beginning"},
        ),
        migrations.CreateModel(
            name="Decision",  # A moderation decision that arrived before the text that it is about.
            fields=[
                ("key", models.CharField(max_length=40, primary_key=True, serialize=False)),
                ("subject", models.TextField(db_index=True)),
                ("action", models.TextField()),
                ("reason", models.TextField()),
                ("staff_id", models.BigIntegerField(null=True)),
                ("at", models.DateTimeField()),
            ],
            options={"db_table": "decision"},
        ),
        migrations.CreateModel(
            name="Member",  # A copy of an account.
            fields=[
                ("id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("name", models.CharField(db_index=True, max_length=64)),
                ("joined_at", models.DateTimeField(null=True)),
                ("version", models.PositiveBigIntegerField()),
            ],
            options={"db_table": "member"},
        ),
        migrations.CreateModel(
            name="Block",  # A member has blocked another member.
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("member_id", models.BigIntegerField()),
                ("blocked_id", models.BigIntegerField()),
            ],
            options={
                "db_table": "block",
                "constraints": [models.UniqueConstraint(fields=("member_id", "blocked_id"), name="block_once")],
            },
        ),
        migrations.CreateModel(
            name="Mute",  # A member has turned off the notifications of an article.
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("member_id", models.BigIntegerField()),
                ("article_id", models.BigIntegerField()),
                ("since", models.DateTimeField()),
            ],
            options={
                "db_table": "mute",
                "constraints": [models.UniqueConstraint(fields=("member_id", "article_id"), name="mute_once")],
            },
        ),
        migrations.CreateModel(
            name="Text",  # A copy of an article or a comment, with a key such as "comment:17".
            fields=[
                ("key", models.CharField(max_length=40, primary_key=True, serialize=False)),
                ("article_id", models.BigIntegerField(db_index=True)),
                ("version", models.PositiveBigIntegerField(default=0)),
                ("is_shown", models.BooleanField(default=False)),
                ("excerpt", models.TextField(default="")),
                ("writer_id", models.BigIntegerField(db_index=True, null=True)),
                ("created_at", models.DateTimeField(null=True)),
                ("parent", models.CharField(default="", max_length=40)),
            ],
            options={"db_table": "text", "indexes": [models.Index(fields=["parent"], name="text_parent")]},
        ),
        migrations.CreateModel(
            name="Mention",  # A word after an `@` in a text, and the member whom it names, if any.
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("word", models.CharField(max_length=64)),
                ("at", models.DateTimeField(db_index=True)),
                ("member_id", models.BigIntegerField(null=True)),
                (
                    "text",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="mentions",
                        to="notification.text",
                    ),
                ),
            ],
            options={"db_table": "mention"},
        ),
        migrations.CreateModel(
            name="Notification",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("recipient_id", models.BigIntegerField()),
                ("cause", models.CharField(max_length=40)),  # The key of the text or decision that it reports.
                (
                    "kind",
                    models.CharField(
                        choices=[("comment", "Comment"), ("reply", "Reply"), ("mention", "Mention"), ("decision", "Decision")],
                        max_length=10,
                    ),
                ),
                ("at", models.DateTimeField(db_index=True)),
                ("actor_id", models.BigIntegerField(db_index=True, null=True)),  # Who wrote the text.
                ("action", models.TextField(default="")),
                ("reason", models.TextField(default="")),
                ("is_withdrawn", models.BooleanField(default=False)),  # An edit has removed the mention.
                ("is_muted", models.BooleanField(default=False)),
                ("is_seen", models.BooleanField(default=False)),  # Seen: shown in a list. Read: opened.
                ("is_read", models.BooleanField(default=False)),
                (
                    "article",
                    models.ForeignKey(
                        db_constraint=False,
                        null=True,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="+",
                        to="notification.text",
                    ),
                ),
                (
                    "text",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        null=True,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="+",
                        to="notification.text",
                    ),
                ),
            ],
            options={
                "db_table": "notification",
                "indexes": [
                    models.Index(fields=["recipient_id"], name="notification_recipient"),
                    models.Index(condition=models.Q(("is_seen", False)), fields=["recipient_id"], name="notification_unseen"),
                ],
                "constraints": [models.UniqueConstraint(fields=("cause", "recipient_id"), name="notification_once")],
            },
        ),
        migrations.RunPython(record_beginning, migrations.RunPython.noop),
    ]
