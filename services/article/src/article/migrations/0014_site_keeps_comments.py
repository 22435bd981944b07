"""Adds the setting by which an author's deletion keeps the comments of others on every route."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("article", "0013_article_edited_by_staff"),
    ]

    operations = [
        migrations.AddField(
            model_name="site",
            name="keeps_comments",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
