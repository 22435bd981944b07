"""Adds the column that remembers the last value of BOARD_SIGN_UP."""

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
