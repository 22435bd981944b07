"""Adds the skeleton of each user name (Unicode UTS #39): a key that is equal for look-alike names, such as olga and 0lga."""

from typing import Any

from django.db import migrations, models

from board_web.accounts.name_keys import skeleton


def fill(apps: Any, schema_editor: Any) -> None:
    """Set each account's skeleton. The column is unique, so among look-alike names only the oldest gets it; others keep NULL."""
    users = apps.get_model("accounts", "User").objects.using(schema_editor.connection.alias)
    # Ids grow with time. In descending order, the oldest account comes last and so overwrites the others.
    oldest = {skeleton(name)[:20]: user_id for user_id, name in users.order_by("-id").values_list("id", "name")}
    for key, user_id in oldest.items():
        users.filter(id=user_id).update(skeleton=key)


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0002_first_staff"),
    ]

    operations = [
        migrations.AddField("user", "skeleton", models.CharField(max_length=20, null=True, unique=True)),
        migrations.RunPython(fill, migrations.RunPython.noop),
    ]
