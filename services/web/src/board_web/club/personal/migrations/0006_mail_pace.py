"""Adds the daily budget and the pause of bulk mail."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("personal", "0005_sent_mail")]

    operations = [
        migrations.AddField("sentmail", "is_counted", models.BooleanField(default=True, db_default=True)),
        migrations.CreateModel(
            name="MailPace",
            fields=[
                ("id", models.SmallIntegerField(primary_key=True, serialize=False)),
                ("daily_budget", models.PositiveIntegerField(null=True)),
                ("paused_until", models.DateTimeField(null=True)),
                ("refusing_since", models.DateTimeField(null=True)),
                ("limited_at", models.DateTimeField(null=True)),
            ],
            options={"db_table": "mail_pace"},
        ),
    ]
