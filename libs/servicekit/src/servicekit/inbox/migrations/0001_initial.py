"""Creates the inbox's tables: the ids of handled Kafka events, to detect duplicates, and the `next` offset of each partition."""

from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    dependencies = []
    operations = [
        migrations.CreateModel(
            name="ConsumedEvent",
            fields=[
                ("event_id", models.CharField(max_length=255, primary_key=True, serialize=False)),
                ("consumed_at", models.DateTimeField(auto_now_add=True, db_index=True)),
            ],
            options={"db_table": "consumed_event"},
        ),
        migrations.CreateModel(
            name="ConsumedPosition",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("topic", models.CharField(max_length=249)),
                ("partition", models.PositiveIntegerField()),
                ("next", models.PositiveBigIntegerField()),
            ],
            options={
                "db_table": "consumed_position",
                "constraints": [models.UniqueConstraint(fields=("topic", "partition"), name="consumed_position_of_partition")],
            },
        ),
    ]
