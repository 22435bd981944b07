"""The board's mode, its accent colour and its logo."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("site", "0001_initial")]

    operations = [
        migrations.AddField("site", "mode", models.CharField(db_default="", default="", max_length=10)),
        migrations.AddField("site", "accent", models.CharField(db_default="indigo", default="indigo", max_length=10)),
        migrations.AddField("site", "logo", models.BinaryField(db_default=b"", default=b"")),
        migrations.AddField("site", "logo_hash", models.CharField(db_default="", default="", max_length=16)),
    ]
