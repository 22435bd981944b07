"""Lists the recent articles that their own authors like, which a purged log does not show. The worker publishes their likes."""

from datetime import timedelta

from django.apps.registry import Apps
from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.models import F
from django.utils import timezone

RANKED_FOR = timedelta(days=30)


def list_articles(apps: Apps, schema_editor: BaseDatabaseSchemaEditor) -> None:
    database = schema_editor.connection.alias
    articles = apps.get_model("article", "Article").objects.using(database)
    self_liked = articles.filter(created_at__gte=timezone.now() - RANKED_FOR, likes__user_id=F("writer_id"))
    backfill = apps.get_model("article", "PollBackfill")
    rows = [backfill(article_id=article_id) for article_id in self_liked.values_list("id", flat=True)]
    backfill.objects.using(database).bulk_create(rows, ignore_conflicts=True)


class Migration(migrations.Migration):
    dependencies = [("article", "0014_site_keeps_comments")]
    operations = [migrations.RunPython(list_articles, migrations.RunPython.noop)]
