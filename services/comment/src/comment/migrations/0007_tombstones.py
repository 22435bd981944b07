"""Creates the table of deleted imported comments."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("comment", "0006_hidden")]
    operations = [migrations.CreateModel("Tombstone", [("id", models.BigIntegerField(primary_key=True, serialize=False))])]
