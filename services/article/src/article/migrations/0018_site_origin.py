"""Records where the site's audience comes from, so that a site that exists keeps its readers."""

from typing import Any

from django.db import migrations, models

# A database with a row in one of these has been in use. The outbox writes its own at the worker's first start.
SIGNS_OF_USE = ("article.Article", "article.Tombstone", "servicekit_outbox.RelayLease", "servicekit_outbox.LogStanding")


def mark_inherited(apps: Any, editor: Any) -> None:
    database = editor.connection.alias
    if any(apps.get_model(model).objects.using(database).exists() for model in SIGNS_OF_USE):
        apps.get_model("article", "Site").objects.using(database).get_or_create(id=1)
    apps.get_model("article", "Site").objects.using(database).update(origin="inherited")


class Migration(migrations.Migration):
    dependencies = [("article", "0017_mark_emptied"), ("servicekit_outbox", "0004_ledger")]

    operations = [
        migrations.AddField("site", "origin", models.CharField(db_default="inherited", default="default", max_length=16)),
        migrations.RunPython(mark_inherited, migrations.RunPython.noop),
    ]
