"""Adds members' past names, and what a mention needs to keep its member."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0004_renamed_at")]

    operations = [
        migrations.AddField("mention", "earliest_at", models.DateTimeField(null=True)),
        migrations.AddField("mention", "is_by_staff", models.BooleanField(default=False, db_default=False)),
        migrations.CreateModel(
            name="PastName",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("member_id", models.BigIntegerField(db_index=True)),
                ("name_hash", models.CharField(max_length=64, db_index=True)),
                ("since", models.DateTimeField()),
                ("until", models.DateTimeField()),
            ],
            options={"db_table": "past_name"},
        ),
    ]
