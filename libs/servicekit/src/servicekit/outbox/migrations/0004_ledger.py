"""Adds two tables that record where the outbox's events are in Kafka, to detect that the log or the database has lost data."""

import uuid
from typing import Any

from django.db import migrations, models


def mark_used_database_as_examined(apps: Any, schema_editor: Any) -> None:
    """Create the `LogStanding` row, without `created_at`, in a database that has already used its outbox.

    Otherwise the row would be created later with that time, and the older events in Kafka would suggest a lost database.
    """
    alias = schema_editor.connection.alias
    if any(apps.get_model("servicekit_outbox", name).objects.using(alias).exists() for name in ("RelayLease", "OutboxEvent")):
        apps.get_model("servicekit_outbox", "LogStanding").objects.using(alias).create(database=uuid.uuid4(), is_examined=True)


class Migration(migrations.Migration):
    dependencies = [("servicekit_outbox", "0003_refusals")]
    operations = [
        migrations.CreateModel(
            "LogStanding",  # A single row: whether this database and the log agree.
            [
                ("only", models.PositiveSmallIntegerField(primary_key=True, default=1, serialize=False)),
                ("database", models.UUIDField()),  # A random id, which is sent in the header of each record.
                ("created_at", models.DateTimeField(null=True)),  # Null if the outbox was used before this migration.
                ("highest_sent", models.BigIntegerField(default=0)),  # The highest id of a sent outbox row.
                ("is_examined", models.BooleanField(default=False)),  # Whether the whole log has been checked.
                ("fault", models.CharField(max_length=20, default="")),  # The kind of disagreement, if any.
                ("evidence", models.TextField(default="")),  # What revealed the fault.
                ("noticed_at", models.DateTimeField(null=True)),
                ("revision", models.BigIntegerField(default=0)),  # An optimistic lock.
            ],
            options={"db_table": "log_standing"},
        ),
        migrations.CreateModel(
            "LogPosition",  # One row for each partition.
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("topic", models.CharField(max_length=249)),
                ("partition", models.IntegerField()),
                ("topic_id", models.CharField(max_length=100, default="")),
                ("sent", models.BigIntegerField(default=0)),  # The offset after the last sent event.
                ("digest", models.CharField(max_length=32, default="")),  # A hash of that event.
                ("examined", models.BigIntegerField(default=0)),  # The log is checked up to this offset.
                ("covered", models.BigIntegerField(default=0)),  # The whole state was sent again from this offset on.
            ],
            options={
                "db_table": "log_position",
                "constraints": [models.UniqueConstraint(fields=["topic", "partition"], name="log_position_of_partition")],
            },
        ),
        migrations.RunPython(mark_used_database_as_examined, migrations.RunPython.noop),
    ]
