"""Creates the tables for copies of reported texts and their pictures, which staff review even if the original changes."""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("moderation", "0002_was_delayed"),
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.CreateModel(
            name="ReportedPicture",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("picture_id", models.CharField(db_index=True, max_length=24)),  # No foreign keys: the row outlives both.
                ("owner_id", models.BigIntegerField(db_index=True)),
            ],
            options={
                "db_table": "reported_picture",
            },
        ),
        migrations.CreateModel(
            name="ReportedText",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("title", models.TextField(blank=True)),
                ("content", models.TextField(blank=True)),
                ("is_erased", models.BooleanField(default=False)),  # The copy has expired and was blanked.
            ],
            options={
                "db_table": "reported_text",
            },
        ),
        migrations.RemoveConstraint(  # A member may now report a text again, for example after an edit.
            model_name="report",
            name="report_once",
        ),
        migrations.AddField(
            model_name="report",
            name="closed_at",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="reportedpicture",
            name="text",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE, related_name="pictures", to="moderation.reportedtext"
            ),
        ),
        migrations.AddField(
            model_name="report",
            name="text",
            field=models.ForeignKey(
                null=True, on_delete=django.db.models.deletion.SET_NULL, related_name="reports", to="moderation.reportedtext"
            ),
        ),
        migrations.AddIndex(
            model_name="report",
            index=models.Index(fields=["subject_id", "kind"], name="report_subject"),
        ),
    ]
