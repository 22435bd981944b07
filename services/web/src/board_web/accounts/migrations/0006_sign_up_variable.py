"""Stores the last value of the environment variable BOARD_SIGN_UP (who may sign up), so that a start can detect a change."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0005_email_and_departures"),
    ]

    operations = [
        migrations.AddField(
            model_name="signupmode",
            name="variable",
            field=models.CharField(default="", max_length=20),
        ),
    ]
