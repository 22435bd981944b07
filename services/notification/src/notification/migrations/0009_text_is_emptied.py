"""Adds the flag of an emptied article. The article service publishes those that are already emptied again."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0008_text_writers")]
    operations = [migrations.AddField("text", "is_emptied", models.BooleanField(default=False, db_default=False))]
