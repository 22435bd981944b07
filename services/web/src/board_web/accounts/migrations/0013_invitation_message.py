"""Lets staff add a message to the mail of a personal invitation."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0012_invitation_retries")]

    operations = [migrations.AddField("invitation", "message", models.TextField(default="", db_default=""))]
