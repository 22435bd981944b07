"""Adds the flag of an emptied article. The next migration sets it."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0015_backfill_own_likes")]
    operations = [
        migrations.AddField("article", "is_emptied", models.BooleanField(default=False, db_default=False)),
        migrations.AddConstraint(
            "article",
            models.CheckConstraint(
                condition=models.Q(is_emptied=False) | models.Q(title="[deleted]", content=""), name="emptied_has_no_text"
            ),
        ),
    ]
