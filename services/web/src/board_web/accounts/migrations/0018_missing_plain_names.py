"""Sets the keys of the accounts that release 0.12 created during a rolling upgrade, after migration 0008 had run.

They have no `plain_name`, and a `skeleton` by that release's rules.
"""

from typing import Any

from django.db import migrations

from board_web.accounts.name_keys import plain, skeleton


def fill(apps: Any, schema_editor: Any) -> None:
    """Set both columns. The skeleton is unique, so it stays NULL if a look-alike name already has it."""
    users = apps.get_model("accounts", "User").objects.using(schema_editor.connection.alias)
    outdated = users.filter(plain_name="").exclude(folded_name__startswith="#")  # The rows of imported authors have no keys.
    # Clear the unique column first, because a new skeleton may equal the old one of another account.
    outdated.update(skeleton=None)
    for user_id, name in list(outdated.order_by("id").values_list("id", "name")):
        key = skeleton(name)
        is_taken = users.filter(skeleton=key).exists()
        users.filter(id=user_id).update(skeleton=None if is_taken else key, plain_name=plain(name))


class Migration(migrations.Migration):
    dependencies = [("accounts", "0017_rotating_refresh_tokens")]

    operations = [migrations.RunPython(fill, migrations.RunPython.noop)]
