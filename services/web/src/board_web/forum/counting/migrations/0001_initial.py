"""Creates the table of posts' view counts, and one that marks each stored batch of views, so that none is counted twice."""

from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = []

    operations = [
        migrations.CreateModel(
            name="CountedBatch",
            fields=[
                ("id", models.UUIDField(primary_key=True, serialize=False)),
                ("counted_at", models.DateTimeField(db_index=True)),
            ],
            options={
                "db_table": "counted_batch",
            },
        ),
        migrations.CreateModel(
            name="Views",
            fields=[
                ("article_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("view_count", models.PositiveBigIntegerField(default=0)),
                ("view_version", models.PositiveBigIntegerField(default=0)),  # Grows with each change; sent in Kafka events.
            ],
            options={
                "db_table": "article_views",
            },
        ),
    ]
