"""Records whether somebody has chosen who may sign up, and lets a board that has accounts keep its mode."""

from typing import Any

from django.db import migrations, models


def mark_inherited(apps: Any, editor: Any) -> None:
    database = editor.connection.alias
    modes = apps.get_model("accounts", "SignUpMode").objects.using(database)
    sites = apps.get_model("site", "Site").objects.using(database)
    # The staff's forms stored their preselected mode too. If none was ever saved, the mode comes from the variable or a command.
    has_saved_form = sites.filter(models.Q(saved_steps__contains="access") | models.Q(is_upgraded=True)).exists()
    (modes.filter(mode=models.F("variable")) if has_saved_form else modes).update(is_chosen=True)
    if apps.get_model("accounts", "User").objects.using(database).exists():
        modes.get_or_create(only=1, defaults={"mode": "open"})
        modes.update(is_inherited=True)


class Migration(migrations.Migration):
    dependencies = [("accounts", "0018_missing_plain_names"), ("site", "0003_zone")]

    operations = [
        migrations.AddField("signupmode", "is_chosen", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("signupmode", "is_inherited", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("signupmode", "is_open_forum", models.BooleanField(db_default=False, default=False)),
        migrations.RunPython(mark_inherited, migrations.RunPython.noop),
    ]
