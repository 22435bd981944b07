"""Adds the revision of a notification, which outdates cached totals, and extends the index of articles by the recipient."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0009_text_is_emptied")]

    operations = [
        migrations.AlterField(
            "notification",
            "article",
            models.ForeignKey(
                "notification.text", models.DO_NOTHING, db_constraint=False, db_index=False, null=True, related_name="+"
            ),
        ),
        migrations.AddIndex("notification", models.Index(fields=["article", "recipient_id"], name="notification_article")),
        migrations.AddField("notification", "revision", models.BigIntegerField(default=0, db_default=0)),
        migrations.AddIndex(
            "notification",
            models.Index(fields=["recipient_id", "revision"], name="notification_revised", condition=models.Q(revision__gt=0)),
        ),
    ]
