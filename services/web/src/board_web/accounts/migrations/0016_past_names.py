"""Adds the history of names, and fills it with the former names that have not expired yet."""

import hashlib
from datetime import timedelta
from typing import Any

from django.db import migrations, models

RESERVATION = timedelta(days=30)


def copy_former_names(apps: Any, schema_editor: Any) -> None:
    past_names = apps.get_model("accounts", "PastName").objects
    for user in apps.get_model("accounts", "User")._base_manager.exclude(renamed_at=None):
        since = user.created_at
        former_names = list(user.former_names.order_by("reserved_until"))
        for former in former_names:
            until = user.renamed_at if former is former_names[-1] else former.reserved_until - RESERVATION
            name_hash = hashlib.sha256(former.folded_name.encode()).hexdigest()
            past_names.create(user=user, name_hash=name_hash, since=since, until=until)
            since = until


class Migration(migrations.Migration):
    dependencies = [("accounts", "0015_refresh_tokens")]

    operations = [
        migrations.CreateModel(
            name="PastName",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("user", models.ForeignKey("accounts.user", on_delete=models.CASCADE, related_name="past_names")),
                ("name_hash", models.CharField(max_length=64, db_index=True)),
                ("since", models.DateTimeField()),
                ("until", models.DateTimeField()),
            ],
            options={"db_table": "account_past_name"},
        ),
        migrations.RunPython(copy_former_names, migrations.RunPython.noop),
    ]
