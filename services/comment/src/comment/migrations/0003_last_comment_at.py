"""Adds `last_comment_at` to threads, and fills it with the time of each thread's newest remaining comment."""

from django.apps.registry import Apps
from django.db import migrations, models
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.models import Max, OuterRef, Subquery


def fill(apps: Apps, schema_editor: BaseDatabaseSchemaEditor) -> None:
    comments = apps.get_model("comment", "Comment").objects.filter(article_id=OuterRef("article_id"))
    newest = comments.values("article_id").annotate(newest=Max("created_at")).values("newest")
    apps.get_model("comment", "Thread").objects.update(last_comment_at=Subquery(newest))


class Migration(migrations.Migration):
    dependencies = [("comment", "0002_writer")]
    operations = [
        migrations.AddField(model_name="thread", name="last_comment_at", field=models.DateTimeField(null=True)),
        migrations.RunPython(fill, migrations.RunPython.noop),
    ]
