"""Adds the audience (everybody, members or staff) that may read each board, and a table for that of the whole site."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0008_liked_indexes")]
    operations = [
        migrations.AddField("board", "reading", models.CharField(max_length=16, default="everybody", db_default="everybody")),
        migrations.CreateModel(
            "Site",
            [
                ("id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("reading", models.CharField(max_length=16, default="everybody")),
                ("revision", models.CharField(max_length=16)),  # A random token; a new one invalidates cached audiences.
            ],
            options={"db_table": "article_site"},
        ),
    ]
