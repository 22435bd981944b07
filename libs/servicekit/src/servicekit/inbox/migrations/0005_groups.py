"""Adds consumer groups. Stored positions and ids stay as they are, and belong to the group with the id 1.

The database supplies that id, so a worker of an earlier release keeps working until the project gets a second group.
"""

import uuid

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("servicekit_inbox", "0004_last_records")]
    operations = [
        migrations.CreateModel(
            name="ConsumerGroup",
            fields=[
                ("id", models.PositiveIntegerField(primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=255, unique=True)),
                ("token", models.UUIDField(default=uuid.uuid4)),
                ("handlers", models.JSONField(null=True)),
            ],
            options={"db_table": "consumer_group"},
        ),
        migrations.AddField(
            "consumedposition",
            "group",
            models.ForeignKey(
                db_constraint=False,
                db_default=1,
                db_index=False,
                default=1,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="positions",
                to="servicekit_inbox.consumergroup",
            ),
        ),
        migrations.RemoveConstraint("consumedposition", "consumed_position_of_partition"),
        migrations.AddConstraint(
            "consumedposition",
            models.UniqueConstraint(fields=("group", "topic", "partition"), name="consumed_position_of_partition"),
        ),
        migrations.AlterField("consumedevent", "event_id", models.CharField(max_length=270, primary_key=True, serialize=False)),
    ]
