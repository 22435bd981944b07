"""Adds `failure`, the reason why the last attempt failed, to the tables of pending mails and data exports.

Also creates `ApprovalMail`: a pending Celery task that tells a user that staff have approved their account.
"""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("personal", "0002_notification_mail"),
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.AddField(model_name="confirmationmail", name="failure", field=models.TextField(null=True)),
        migrations.AddField(model_name="export", name="failure", field=models.TextField(null=True)),
        migrations.AddField(model_name="mailbatch", name="failure", field=models.TextField(null=True)),
        migrations.AddField(model_name="mailitem", name="failure", field=models.TextField(null=True)),
        migrations.AddField(model_name="resetmail", name="failure", field=models.TextField(null=True)),
        migrations.CreateModel(
            name="ApprovalMail",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("task_id", models.UUIDField(unique=True)),
                ("created_at", models.DateTimeField()),
                ("due_at", models.DateTimeField(null=True)),  # When the task runs next; null once it has ended.
                ("failure", models.TextField(null=True)),
                (
                    "user",
                    models.ForeignKey(
                        db_constraint=False,  # The previous release, which does not know this table, must still delete users.
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to=settings.AUTH_USER_MODEL,
                    ),
                ),
            ],
            options={"db_table": "approval_mail"},
        ),
    ]
