"""Adds the skeleton of each user name, a key that is equal for names that look alike."""

from typing import Any

from django.db import migrations, models

from board_web.accounts.names import skeleton


def fill(apps: Any, schema_editor: Any) -> None:
    """Of accounts whose names look alike already, the oldest gets the skeleton. The others stay as they are."""
    users = apps.get_model("accounts", "User").objects.using(schema_editor.connection.alias)
    oldest = {skeleton(name)[:20]: user_id for user_id, name in users.order_by("-id").values_list("id", "name")}
    for shape, user_id in oldest.items():
        users.filter(id=user_id).update(skeleton=shape)


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0002_first_staff"),
    ]

    operations = [
        migrations.AddField("user", "skeleton", models.CharField(max_length=20, null=True, unique=True)),
        migrations.RunPython(fill, migrations.RunPython.noop),
    ]
