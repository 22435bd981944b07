"""Adds the votes of deleted accounts in closed polls, and lists the existing polls, whose texts are in no event yet."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0011_polls")]
    operations = [
        migrations.CreateModel(
            "AnonymizedVotes",
            [
                (
                    "article",
                    models.OneToOneField(
                        "article.article",
                        models.CASCADE,
                        primary_key=True,
                        serialize=False,
                        db_constraint=False,
                        related_name="+",
                    ),
                ),
                ("voter_count", models.PositiveIntegerField(default=0)),
                ("counts", models.JSONField(default=dict)),
            ],
            options={"db_table": "article_anonymized_votes"},
        ),
        migrations.CreateModel(
            "PollBackfill",
            [("article_id", models.BigIntegerField(primary_key=True, serialize=False))],
            options={"db_table": "article_poll_backfill"},
        ),
        migrations.RunSQL(
            "INSERT INTO article_poll_backfill (article_id) SELECT id FROM article WHERE poll IS NOT NULL", migrations.RunSQL.noop
        ),
    ]
