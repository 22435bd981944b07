"""Adds the table of tombstones, which records the id and last version of each deleted article."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0006_board_order")]
    operations = [
        migrations.CreateModel(
            "Tombstone",
            [
                ("id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("board_id", models.BigIntegerField()),
                ("created_at", models.DateTimeField()),
                ("version", models.PositiveBigIntegerField()),
            ],
            options={"db_table": "article_tombstone"},
        )
    ]
