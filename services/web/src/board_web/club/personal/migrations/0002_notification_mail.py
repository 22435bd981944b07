"""Creates the tables for sending members their notifications by mail.

A `Subscription` is a member's choice of such mail, and a `MailItem` is one notification to be mailed. A `MailBatch` (send the due
items) or `ConfirmationMail` (confirm an address) is a pending Celery task. `due_at` is the next attempt, or null when finished.
"""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0006_sign_up_variable"),
        ("personal", "0001_initial"),
    ]

    operations = [
        migrations.CreateModel(
            name="MailBatch",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("task_id", models.UUIDField(unique=True)),
                ("created_at", models.DateTimeField()),
                ("due_at", models.DateTimeField(null=True)),
                ("is_bulk", models.BooleanField(unique=True)),  # One task for bulk mail, and one for personal mail.
            ],
            options={"db_table": "mail_batch"},
        ),
        migrations.CreateModel(
            name="Subscription",
            fields=[
                (
                    "user",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to=settings.AUTH_USER_MODEL,
                    ),
                ),
                (
                    "frequency",
                    models.CharField(choices=[("at_once", "At Once"), ("daily", "Daily"), ("never", "Never")], max_length=10),
                ),
                ("language", models.CharField(max_length=16)),
                ("confirmed_email", models.CharField(default="", max_length=254)),
                ("unsubscribe_key", models.CharField(max_length=32, unique=True)),
                ("since", models.DateTimeField()),  # Earlier notifications are not mailed.
            ],
            options={"db_table": "mail_subscription"},
        ),
        migrations.CreateModel(
            name="ConfirmationMail",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("task_id", models.UUIDField(unique=True)),
                ("created_at", models.DateTimeField()),
                ("due_at", models.DateTimeField(null=True)),
                (
                    "subscription",
                    models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name="+", to="personal.subscription"),
                ),
            ],
            options={"db_table": "confirmation_mail"},
        ),
        migrations.CreateModel(
            name="MailItem",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("cause", models.CharField(max_length=40)),  # The notification service's key for the event.
                ("at", models.DateTimeField(db_index=True)),  # The time of that event.
                ("is_bulk", models.BooleanField()),  # True for daily digests and for events with many recipients.
                ("due_at", models.DateTimeField(null=True)),
                (
                    "subscription",
                    models.ForeignKey(
                        db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name="+", to="personal.subscription"
                    ),
                ),
            ],
            options={
                "db_table": "mail_item",
                "indexes": [models.Index(condition=models.Q(("due_at__isnull", False)), fields=["due_at"], name="mail_item_due")],
                "constraints": [models.UniqueConstraint(fields=("subscription", "cause"), name="mail_item_once")],
            },
        ),
    ]
