"""Creates the tables of pending password reset mails and of data exports. A row has the arguments of one Celery task."""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = (migrations.swappable_dependency(settings.AUTH_USER_MODEL),)

    operations = (
        migrations.CreateModel(
            name="ResetMail",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("task_id", models.UUIDField(unique=True)),
                ("created_at", models.DateTimeField()),
                ("due_at", models.DateTimeField(null=True)),  # When the task runs next; null once it has ended.
                ("user_ids", models.JSONField()),  # The accounts that have not got their mail yet.
                ("language", models.CharField(max_length=16)),
                ("is_counted", models.BooleanField(default=False)),  # Whether the rate limit has counted this request.
            ],
            options={"db_table": "reset_mail"},
        ),
        migrations.CreateModel(
            name="Export",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("task_id", models.UUIDField(unique=True)),
                ("created_at", models.DateTimeField()),
                ("due_at", models.DateTimeField(null=True)),
                ("file_name", models.CharField(default="", max_length=100)),  # Empty until the file is complete.
                (
                    "user",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE, related_name="+", to=settings.AUTH_USER_MODEL
                    ),
                ),
            ],
            options={"db_table": "data_export"},
        ),
    )
