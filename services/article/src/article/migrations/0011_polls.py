"""Adds an article's poll, and a table for the votes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0010_board_description")]
    operations = [
        migrations.AddField("article", "poll", models.JSONField(null=True)),
        migrations.AddField("article", "vote_version", models.PositiveBigIntegerField(default=0, db_default=0)),
        migrations.CreateModel(
            "Vote",
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("article", models.ForeignKey("article.article", models.CASCADE, related_name="votes", db_index=False)),
                ("user_id", models.BigIntegerField(db_index=True)),
                ("options", models.JSONField()),
            ],
            options={"db_table": "article_vote"},
        ),
        migrations.AddConstraint("vote", models.UniqueConstraint(fields=["article", "user_id"], name="one_vote_each")),
    ]
