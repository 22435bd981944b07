"""Adds the record of sent mails, and a member's choice of which notifications are mailed."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("personal", "0004_mail_server")]

    operations = [
        migrations.AddField("subscription", "is_limited", models.BooleanField(default=False, db_default=False)),
        migrations.CreateModel(
            name="SentMail",
            fields=[
                ("key", models.CharField(max_length=64, primary_key=True, serialize=False)),
                ("waits_until", models.DateTimeField(db_index=True)),
                ("is_confirmed", models.BooleanField(default=False)),
            ],
            options={"db_table": "sent_mail"},
        ),
    ]
