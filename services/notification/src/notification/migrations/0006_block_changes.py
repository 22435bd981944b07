"""Adds the changes of blocks that wait for the web service, and offers it every stored block, since it may lack a program's."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("notification", "0005_past_names"),)

    operations = (
        migrations.CreateModel(
            name="BlockChange",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("member_id", models.BigIntegerField(db_index=True)),
                ("blocked_id", models.BigIntegerField()),
                ("is_blocked", models.BooleanField()),
            ],
            options={"db_table": "block_change"},
        ),
        migrations.RunSQL(
            "INSERT INTO block_change (member_id, blocked_id, is_blocked) SELECT member_id, blocked_id, TRUE FROM block",
            migrations.RunSQL.noop,
        ),
    )
