"""Adds the table of open dead letters, and notes the topics in which earlier releases have left theirs.

The names of those topics contain the group's name, which may change before a worker has imported the letters.
"""

from typing import Any

import django.db.models.deletion
from django.db import migrations, models

from servicekit.config.project import inbox_group


def note_letter_topics(apps: Any, schema_editor: Any) -> None:
    alias = schema_editor.connection.alias
    positions = apps.get_model("servicekit_inbox", "ConsumedPosition").objects.using(alias)
    letter_topics = apps.get_model("servicekit_inbox", "LetterTopic").objects.using(alias)
    for topic in set(positions.filter(group_id=1).values_list("topic", flat=True)):
        if not topic.startswith("^"):
            letter_topics.create(name=f"{topic}.{inbox_group()}.dlt", group_id=1, topic=topic)


class Migration(migrations.Migration):
    dependencies = [("servicekit_inbox", "0005_groups")]
    operations = [
        migrations.CreateModel(
            name="DeadLetter",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                (
                    "group",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="letters",
                        to="servicekit_inbox.consumergroup",
                    ),
                ),
                ("digest", models.CharField(max_length=64)),
                ("topic", models.CharField(max_length=249)),
                ("partition", models.PositiveBigIntegerField()),
                ("offset", models.PositiveBigIntegerField()),
                ("timestamp_ms", models.BigIntegerField()),
                ("failed_at", models.DateTimeField()),
                ("type", models.CharField(max_length=255)),
                ("handler", models.CharField(max_length=255)),
                ("cause", models.CharField(max_length=255)),
                ("reason", models.TextField()),
                ("traceback", models.TextField()),
                ("is_whole", models.BooleanField()),
                ("headers", models.TextField()),
                ("key", models.BinaryField(null=True)),
                ("value", models.BinaryField(null=True)),
            ],
            options={
                "indexes": [models.Index(fields=["failed_at", "id"], name="servicekit_letter_age")],
                "constraints": [models.UniqueConstraint(fields=("group", "digest"), name="servicekit_letter_of_record")],
            },
        ),
        migrations.CreateModel(
            name="LetterTopic",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                (
                    "group",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="servicekit_inbox.consumergroup",
                    ),
                ),
                ("topic", models.CharField(max_length=249)),
                ("topic_id", models.TextField(default="")),
                ("positions", models.JSONField(default=dict)),
            ],
        ),
        migrations.RunPython(note_letter_topics, migrations.RunPython.noop, hints={"model_name": "lettertopic"}),
    ]
