"""Adds `thumbnail` to pictures: a small WebP file for lists of posts, which stays empty until a list first needs it."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("pictures", "0002_attachments")]

    operations = [migrations.AddField("picture", "thumbnail", models.BinaryField(db_default=b"", default=b""))]
