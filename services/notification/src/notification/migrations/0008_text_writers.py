"""Extends the index of a thread's texts, so that its writers are found without reading every comment."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0007_hand_overs")]

    operations = [
        migrations.AlterField("text", "article_id", models.BigIntegerField()),
        migrations.AddIndex("text", models.Index(fields=["article_id", "writer_id", "created_at"], name="text_writers")),
    ]
