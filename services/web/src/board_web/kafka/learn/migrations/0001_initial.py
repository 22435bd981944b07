"""Creates the tables of the members' progress in the lessons."""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = (migrations.swappable_dependency(settings.AUTH_USER_MODEL),)

    operations = (
        migrations.CreateModel(
            name="Choice",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("drill", models.CharField(max_length=64)),
                ("answer", models.PositiveSmallIntegerField()),
                (
                    "user",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to=settings.AUTH_USER_MODEL,
                    ),
                ),
            ],
            options={
                "db_table": "lesson_choice",
                "constraints": [models.UniqueConstraint(fields=("user", "drill"), name="lesson_choice_once")],
            },
        ),
        migrations.CreateModel(
            name="Result",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("drill", models.CharField(max_length=64)),
                ("run_id", models.CharField(max_length=64)),
                ("began_at", models.DateTimeField(db_index=True, null=True)),
                ("predicted", models.PositiveSmallIntegerField()),
                ("replicas", models.PositiveSmallIntegerField()),
                ("outcome_json", models.TextField(default="")),
                ("problem", models.TextField(default="")),
                ("steps", models.JSONField(default=list)),
                (
                    "user",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to=settings.AUTH_USER_MODEL,
                    ),
                ),
            ],
            options={
                "db_table": "lesson_result",
                "constraints": [models.UniqueConstraint(fields=("run_id", "user"), name="lesson_result_once")],
            },
        ),
    )
