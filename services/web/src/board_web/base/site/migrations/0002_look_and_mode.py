"""Adds to the site's settings: the mode ("club" or "learner"), accent colour, logo, and progress of the set-up checklist."""

from typing import Any

from django.db import migrations, models


def mark_upgraded(apps: Any, editor: Any) -> None:
    """Hide the set-up checklist on a site that already has accounts, and mark the site as upgraded from an earlier release."""
    database = editor.connection.alias
    if apps.get_model("accounts", "User").objects.using(database).exists():
        sites = apps.get_model("site", "Site").objects.using(database)
        sites.update_or_create(id=1, defaults={"is_upgraded": True, "hides_checklist": True})


class Migration(migrations.Migration):
    dependencies = [("site", "0001_initial"), ("accounts", "0008_names_in_any_script")]

    operations = [
        migrations.AddField("site", "mode", models.CharField(db_default="", default="", max_length=10)),
        migrations.AddField("site", "accent", models.CharField(db_default="indigo", default="indigo", max_length=10)),
        migrations.AddField("site", "logo", models.BinaryField(db_default=b"", default=b"")),
        migrations.AddField("site", "logo_hash", models.CharField(db_default="", default="", max_length=16)),
        # The completed steps of the checklist, separated by spaces.
        migrations.AddField("site", "saved_steps", models.CharField(db_default="", default="", max_length=100)),
        migrations.AddField("site", "hides_checklist", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("site", "is_upgraded", models.BooleanField(db_default=False, default=False)),
        migrations.RunPython(mark_upgraded, migrations.RunPython.noop),
    ]
