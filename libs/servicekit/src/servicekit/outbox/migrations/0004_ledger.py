"""Adds the position table, in which the database records where its events are in the log."""

import uuid
from typing import Any

from django.db import migrations, models


def adopt(apps: Any, schema_editor: Any) -> None:
    """A database that has had a relay or an event is no new one, whatever the log has."""
    alias = schema_editor.connection.alias
    if any(apps.get_model("servicekit_outbox", name).objects.using(alias).exists() for name in ("RelayLease", "OutboxEvent")):
        apps.get_model("servicekit_outbox", "LogStanding").objects.using(alias).create(database=uuid.uuid4(), is_examined=True)


class Migration(migrations.Migration):
    dependencies = [("servicekit_outbox", "0003_refusals")]
    operations = [
        migrations.CreateModel(
            "LogStanding",
            [
                ("only", models.PositiveSmallIntegerField(primary_key=True, default=1, serialize=False)),
                ("database", models.UUIDField()),
                ("created_at", models.DateTimeField(null=True)),
                ("highest_sent", models.BigIntegerField(default=0)),
                ("is_examined", models.BooleanField(default=False)),
                ("fault", models.CharField(max_length=20, default="")),
                ("evidence", models.TextField(default="")),
                ("noticed_at", models.DateTimeField(null=True)),
                ("revision", models.BigIntegerField(default=0)),
            ],
            options={"db_table": "log_standing"},
        ),
        migrations.CreateModel(
            "LogPosition",
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("topic", models.CharField(max_length=249)),
                ("partition", models.IntegerField()),
                ("topic_id", models.CharField(max_length=100, default="")),
                ("sent", models.BigIntegerField(default=0)),
                ("digest", models.CharField(max_length=32, default="")),
                ("examined", models.BigIntegerField(default=0)),
                ("covered", models.BigIntegerField(default=0)),
            ],
            options={
                "db_table": "log_position",
                "constraints": [models.UniqueConstraint(fields=["topic", "partition"], name="log_position_of_partition")],
            },
        ),
        migrations.RunPython(adopt, migrations.RunPython.noop),
    ]
