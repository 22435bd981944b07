"""Adds `staff_only` to boards, and sets it for the board of notices."""

from django.apps.registry import Apps
from django.db import migrations, models
from django.db.backends.base.schema import BaseDatabaseSchemaEditor


def keep_notices_for_staff(apps: Apps, schema_editor: BaseDatabaseSchemaEditor) -> None:
    apps.get_model("article", "Board").objects.filter(slug="notice").update(staff_only=True)


class Migration(migrations.Migration):
    dependencies = [("article", "0003_hidden")]
    operations = [
        migrations.AddField("board", "staff_only", models.BooleanField(db_default=False, default=False)),
        migrations.RunPython(keep_notices_for_staff, migrations.RunPython.noop),
    ]
