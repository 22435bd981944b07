"""Creates the table that records how far each member has read each post's comments, so that pages can mark the new ones."""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = [migrations.swappable_dependency(settings.AUTH_USER_MODEL)]

    operations = [
        migrations.CreateModel(
            name="Visit",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("article_id", models.BigIntegerField()),
                ("comment_count", models.PositiveBigIntegerField()),  # The number of comments at the last visit.
                ("until", models.CharField(max_length=24)),  # The timestamp of the newest comment seen, as text.
                ("noted_at", models.DateTimeField(db_index=True)),  # When the row was written; old rows are pruned.
                (
                    "user",
                    models.ForeignKey(
                        db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name="+", to=settings.AUTH_USER_MODEL
                    ),
                ),
            ],
            options={
                "db_table": "visit",
                "constraints": [models.UniqueConstraint(fields=("user", "article_id"), name="visit_once")],
            },
        ),
    ]
