"""Creates the table of members whose list of blocked users has yet to be sent to the notification service, and fills it."""

from typing import Any

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


def mark_existing_blocks_as_unsent(apps: Any, schema_editor: Any) -> None:
    changed, blocks = apps.get_model("notifications", "ChangedBlocks"), apps.get_model("moderation", "Block").objects
    changed.objects.bulk_create(changed(user_id=user_id) for user_id in blocks.values_list("user_id", flat=True).distinct())


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("moderation", "0001_initial"),
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.CreateModel(
            name="ChangedBlocks",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                (
                    "user",
                    models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name="+", to=settings.AUTH_USER_MODEL),
                ),
            ],
            options={
                "db_table": "changed_blocks",
            },
        ),
        migrations.RunPython(mark_existing_blocks_as_unsent, migrations.RunPython.noop),
    ]
