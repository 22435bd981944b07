"""Creates the table that records who became staff by signing up first."""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0001_initial"),
    ]

    operations = [
        migrations.CreateModel(
            name="FirstStaff",
            fields=[
                # The key is always 1, so the table has at most one row, and only one of two concurrent sign-ups can be first.
                ("only", models.PositiveSmallIntegerField(default=1, primary_key=True, serialize=False)),
                ("user", models.OneToOneField(on_delete=django.db.models.deletion.CASCADE, to=settings.AUTH_USER_MODEL)),
            ],
            options={
                "db_table": "account_first_staff",
            },
        ),
    ]
