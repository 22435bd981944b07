"""Adds a post's last view count, version and time on the first day that it was viewed. Popular posts are ranked by these."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("counting", "0001_initial")]
    operations = [
        migrations.AddField("views", "first_day_count", models.PositiveBigIntegerField(default=0, db_default=0)),
        migrations.AddField("views", "first_day_version", models.PositiveBigIntegerField(default=0, db_default=0)),
        migrations.AddField("views", "first_day_at", models.DateTimeField(null=True)),
    ]
