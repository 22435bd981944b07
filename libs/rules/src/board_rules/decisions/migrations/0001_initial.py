"""Creates the table of the moderation log, which has a row for each decision of staff."""

from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            name="Decision",
            fields=[
                ("id", models.BigIntegerField(primary_key=True, serialize=False)),  # A snowflake id, in order of time.
                ("action", models.CharField(max_length=30)),  # What was done, such as "hide".
                ("kind", models.CharField(max_length=30)),  # What `subject_id` names: "article", "comment" or "user".
                ("subject_id", models.BigIntegerField()),
                ("article_id", models.BigIntegerField(null=True)),  # The article on whose page the subject is.
                ("staff_id", models.BigIntegerField(null=True)),  # Null for the operator, who decides on the command line.
                ("reason", models.CharField(max_length=200)),
                ("created_at", models.DateTimeField()),
            ],
            options={"db_table": "decision", "indexes": [models.Index(fields=["subject_id"], name="decision_subject")]},
        )
    ]
