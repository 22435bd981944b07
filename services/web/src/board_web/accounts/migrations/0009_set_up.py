"""Creates the table for the one-time link with which a new site's first staff account is created."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0008_names_in_any_script")]

    operations = [
        migrations.CreateModel(
            name="SetUp",
            fields=[
                ("only", models.PositiveSmallIntegerField(default=1, primary_key=True, serialize=False)),  # Always 1: one row.
                ("digest", models.CharField(max_length=64)),  # The SHA-256 of the secret key in the link.
                ("expires_at", models.DateTimeField()),
            ],
            options={"db_table": "account_set_up"},
        ),
    ]
