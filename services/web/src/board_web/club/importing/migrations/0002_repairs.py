"""Adds what an import needs to repair the texts of an earlier one."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("importing", "0001_initial")]
    operations = [
        migrations.AddField("entry", "importer_version", models.SmallIntegerField(db_default=1)),
        migrations.AddField("entry", "replaced_id", models.BigIntegerField(null=True)),
    ]
