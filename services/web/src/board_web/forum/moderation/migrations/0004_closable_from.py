"""Adds `Report.closable_from`. Existing reports get the present time, so that no earlier decision closes them."""

from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [("moderation", "0003_reported_texts")]
    operations = [migrations.AddField("report", "closable_from", models.DateTimeField(db_default=Now()))]
