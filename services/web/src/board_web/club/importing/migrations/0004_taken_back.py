"""Marks the authors whose texts staff have taken back from a member."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("importing", "0003_authors")]
    operations = [migrations.AddField("author", "was_taken_back", models.BooleanField(default=False, db_default=False))]
