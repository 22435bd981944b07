"""Adds when a member last changed their name, so that earlier mentions of that name do not notify them."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0003_moves")]

    operations = [migrations.AddField("member", "renamed_at", models.DateTimeField(null=True))]
