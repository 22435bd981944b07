"""Prepares user names in any script: recomputes `skeleton`, and adds `plain_name`.

A skeleton is a unique key that is equal for look-alike names (Unicode UTS #39). A plain name has no case, accents or spaces.
"""

from typing import Any

from django.db import migrations, models

from board_web.accounts.name_keys import plain, skeleton


def fill(apps: Any, schema_editor: Any) -> None:
    """Set both columns. Among look-alike names, only the oldest account gets the skeleton, and the others get NULL."""
    users = apps.get_model("accounts", "User").objects.using(schema_editor.connection.alias)
    # Clear the unique column first, because a new skeleton may equal the old one of another account.
    users.update(skeleton=None)
    taken = set()
    for user_id, name in list(users.order_by("id").values_list("id", "name")):
        key = skeleton(name)
        users.filter(id=user_id).update(skeleton=None if key in taken else key, plain_name=plain(name))
        taken.add(key)


class Migration(migrations.Migration):
    dependencies = (("accounts", "0007_profiles_and_approval"),)

    operations = (
        migrations.AlterField("user", "skeleton", models.CharField(max_length=200, null=True, unique=True)),
        migrations.AddField("user", "plain_name", models.CharField(max_length=200, default="", db_default="", db_index=True)),
        migrations.RunPython(fill, migrations.RunPython.noop),
    )
