"""Creates the tables of accounts and rate limit counters."""

from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = []

    operations = [
        migrations.CreateModel(
            name="User",
            fields=[
                ("password", models.CharField(max_length=128, verbose_name="password")),
                ("id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=20)),
                ("folded_name", models.CharField(max_length=20, unique=True)),  # The name, normalized for case and width.
                ("is_staff", models.BooleanField(default=False)),
                ("created_at", models.DateTimeField()),
                ("version", models.PositiveBigIntegerField(default=1)),  # Grows with each change; sent in Kafka events.
            ],
            options={
                "db_table": "account",
            },
        ),
        migrations.CreateModel(
            name="Attempts",
            fields=[
                ("subject", models.CharField(max_length=100, primary_key=True, serialize=False)),  # Such as a name or a network.
                ("count", models.PositiveIntegerField()),
                ("ends_at", models.DateTimeField(db_index=True)),  # The end of the rate limit's window.
            ],
            options={
                "db_table": "account_attempts",
            },
        ),
    ]
