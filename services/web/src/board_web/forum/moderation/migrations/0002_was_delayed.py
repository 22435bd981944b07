"""Adds `Removal.was_delayed`: whether a service ever failed during this job, which removes all that a suspended user wrote."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("moderation", "0001_initial"),
    ]

    operations = [
        migrations.AddField(
            model_name="removal",
            name="was_delayed",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
