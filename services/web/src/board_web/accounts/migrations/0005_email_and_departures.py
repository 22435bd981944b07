"""Adds an optional e-mail address to accounts, and `Departure`, a row for each deleted account."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("accounts", "0004_standing"),)

    operations = (
        migrations.AddField("user", "email", models.CharField(db_default="", default="", max_length=254)),
        migrations.CreateModel(
            name="Departure",
            fields=[
                ("user_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("left_at", models.DateTimeField()),
                ("is_done", models.BooleanField(default=False)),  # Whether the worker has removed the user's posts.
                ("due_at", models.DateTimeField(db_index=True, null=True)),  # When the worker next cleans up after the user.
            ],
            options={"db_table": "account_departure"},
        ),
    )
