"""Adds the number of a rotating refresh token. With the default in the database, older replicas can still insert rows."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0016_past_names")]

    operations = [migrations.AddField("refreshtoken", "rotation", models.PositiveIntegerField(db_default=0))]
