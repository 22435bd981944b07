"""Lets the mail of a personal invitation be retried."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0011_personal_invitations")]

    operations = [
        migrations.AddField("invitation", "due_at", models.DateTimeField(null=True)),
        migrations.AddField("invitation", "failure", models.TextField(null=True)),
    ]
