"""Creates the table with the times of each member's recent posts, for rate limiting."""

from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            name="RecentPosts",
            fields=[
                ("user_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("times", models.JSONField(default=list)),  # Unix times in seconds, oldest first.
            ],
            options={"db_table": "recent_posts"},
        )
    ]
